pipeline: changes
sources:
  orders:
    topic: orders
    schema: {id: int64, status: string, who: {name: string}, at: timestamp}
    event_time: {field: at, out_of_order: 0s}
    table: {key: id, expire: 1h}
  clicks: {topic: clicks, schema: {user: string, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
  names: {topic: names, schema: {id: int64}, table: {key: id}}
operators:
  moves: {from: orders, changes: {before: old_}}
  hourly: {from: moves, aggregate: {by: [change], window: {tumbling: 1h}, compute: {n: count()}}}
  active: {from: clicks, aggregate: {by: [user], compute: {n: count()}, expire: 10m}}
  named: {from: names, changes: {}}
sinks:
  moved: {from: moves, topic: moved}
  counted: {from: hourly, topic: counted}
  users: {from: active, topic: users}
  added: {from: named, topic: added}
tests:
  - name: changes have the old row, and windows follow them
    steps:
      - in: {orders: [{id: 1, status: open, who: {name: ann}, at: 2026-01-01T00:00:00Z}]}
      - expect: {moved: [{change: insert, id: 1, status: open, old_status: null}]}
      - crash: before_commit
      - in: {orders: [{id: 1, status: paid, who: {name: bob}, at: 2026-01-01T00:10:00Z}]}
      - expect: {moved: [{change: update, status: paid, old_status: open, old_who: {name: ann}}]}
      - advance: {orders: 2026-01-01T01:10:00Z}
      - expect:
          moved: [{change: delete, status: paid, old_status: paid}]
          counted: [{change: insert, n: 1}, {change: update, n: 1}]
  - name: a table without event time has changes too
    steps:
      - in: {names: [{id: 1}]}
      - expect: {added: [{change: insert, id: 1}]}
  - name: a total shows at once, expires, and begins anew
    steps:
      - in: {clicks: [{user: ann, at: 2026-01-01T00:00:00Z}, {user: bob}, {user: ann, at: 2026-01-01T00:05:00Z}]}
      - expect: {users: [{user: ann, n: 2}, {user: bob, n: 1}]}
      - in: {clicks: [{user: ann, at: 2026-01-01T00:30:00Z}]}
      - expect: {users: [{user: ann, n: 1}, {user: bob, change: delete}]}
