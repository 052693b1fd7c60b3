pipeline: checkout
options: {workers: 2}

sources:
  orders: {topic: orders, schema: {id: string, cents: int64}}
  payments: {topic: payments, schema: {order: string, cents: int64}}

operators:
  settled:
    from: {left: orders, right: payments}
    settle:
      by: [id]
      right_by: [order]
      within: 30s
      expire: never # the timer clears every key

sinks:
  outcomes: {from: settled, topic: outcomes, key: id}
  rejected: {from: errors, topic: checkout-errors}

tests:
  - name: an order is paid in parts, of which one comes first
    steps:
      - in: {payments: [{order: a, cents: 400}]}
      - in: {orders: [{id: a, cents: 1000}]}
      - crash: before_commit
      - in: {payments: [{order: a, cents: 700}]}
      - expect: {outcomes: [{id: a, status: paid, refund: 100}]}
      - advance: {orders: 1h}
      - expect: {outcomes: []}
  - name: what stays open is refunded
    steps:
      - in: {orders: [{id: b, cents: 1000}]}
      - advance: {orders: 29s}
      - in: {payments: [{order: b, cents: 400}, {order: c, cents: 50}]}
      - expect: {outcomes: []}
      - advance: {orders: 1s}
      - expect: {outcomes: [{id: b, status: cancelled, refund: 400}]}
      - advance: {orders: 29s}
      - expect: {outcomes: [{id: c, status: unknown, refund: 50}]}
