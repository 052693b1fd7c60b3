pipeline: p
sources:
  orders: {topic: orders, schema: {user: int64, at: timestamp}, event_time: {field: at, out_of_order: 5s}}
  users: {topic: users, schema: {user: int64, plan: string}, table: user}
operators:
  named: {from: {left: orders, right: users}, join: {on: user}}
sinks:
  out: {from: named, topic: named}
