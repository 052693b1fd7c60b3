# Verbs that handle rows in the order of event time, whatever the order in which they come.
pipeline: payments
sources:
  orders:
    topic: orders
    schema: {id: string, worth: int64, at: timestamp}
    event_time: {field: at, out_of_order: 1m, idle: never}
  payments:
    topic: payments
    schema: {order_id: string, method: string, paid_at: timestamp}
    event_time: {field: paid_at, out_of_order: 1m, idle: never}
operators:
  once: {from: orders, dedup: {by: id, within: 1h, lateness: 0s}}
  paid:
    from: {left: once, right: payments}
    join: {on: {left: id, right: order_id}, within: {before: 5m, after: 1h}, keep: left}
sinks:
  paid: {from: paid, topic: paid-orders}
  late_orders: {from: once.late, topic: late-orders}
  late_payments: {from: paid.right_late, topic: late-payments}
tests:
  - name: an order meets its payments, once
    steps:
      - in: {payments: [{order_id: a, method: card, paid_at: "2026-01-01T09:58:00Z"}]}
      - in: {orders: [{id: a, worth: 2, at: "2026-01-01T10:00:30Z"}, {id: a, worth: 1, at: "2026-01-01T10:00:00Z"}, {id: b, worth: 3, at: "2026-01-01T10:01:00Z"}]}
      - expect: {paid: []}
      - crash: before_commit
      - advance: {orders: "2026-01-01T10:03:00Z"}
      - expect: {paid: [{id: a, worth: 1, method: card, paid_at: "2026-01-01T09:58:00Z"}]}
      - in: {orders: [{id: c, at: "2026-01-01T10:00:59Z"}], payments: [{order_id: b, method: cash, paid_at: "2026-01-01T11:01:00Z"}, {order_id: b, method: late, paid_at: "2026-01-01T10:00:00Z"}]}
      - expect: {paid: [{id: b, worth: 3, method: cash}], late_orders: [{id: c}], late_payments: [{method: late}]}

  - name: an order without a payment leaves when none can come
    steps:
      - in: {orders: [{id: a, worth: 1, at: "2026-01-01T10:00:00Z"}]}
      - crash: after_commit
      - advance: {orders: "2026-01-01T11:01:00Z", payments: "2026-01-01T11:01:00Z"}
      - expect: {paid: []}
      - crash: before_commit
      - advance: {orders: "2026-01-01T11:01:01Z", payments: "2026-01-01T11:01:01Z"}
      - expect: {paid: [{id: a, worth: 1, method: ~}]}
