pipeline: quiet
sources:
  clicks: {topic: clicks, schema: {user: string, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
  users: {topic: users, schema: {user: string, name: string, since: timestamp}, event_time: {field: since, idle: 1s}, table: {key: user}}
  orders: {topic: orders, schema: {id: int64, user: string, at: timestamp}, event_time: at, table: {key: id}}
operators:
  named_clicks: {from: {left: clicks, right: users}, join: {on: user}}
  named_orders: {from: {left: orders, right: users}, join: {on: user}}
sinks:
  clicked: {from: named_clicks, topic: clicked}
  ordered: {from: named_orders, topic: ordered}
tests:
  # The users followed the watermark of the orders, so clicks waited until the next order.
  - name: a quiet table in another join does not hold a stream back
    steps:
      - in:
          users: [{user: ann, name: Ann, since: 2026-01-01T00:00:00Z}]
          orders: [{id: 1, user: ann, at: 2026-03-01T00:00:00Z}]
      - in: {clicks: [{user: ann, at: 2026-06-01T00:00:00Z}]}
      - expect: {clicked: [{name: Ann}]}
