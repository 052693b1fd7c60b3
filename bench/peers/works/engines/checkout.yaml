# orders and their payments
sources:
  orders: {topic: "${orders}", schema: {id: string, cents: int64}}
  payments: {topic: "${payments}", schema: {order: string, cents: int64}}
operators:
  settled:
    from: {left: orders, right: payments}
    settle: {by: [id], right_by: [order], within: 1h, expire: never}
sinks:
  outcomes: {from: settled, topic: "${results}", key: id}
  rejected: {from: errors, topic: "${errors}"}
