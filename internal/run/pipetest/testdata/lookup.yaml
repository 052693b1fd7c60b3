pipeline: lookup
sources:
  orders: {topic: orders, record: {id: int(key)}, schema: {user: string}, table: {key: id}}
  users: {topic: users, record: {id: key}, schema: {country: string}, table: {key: id}}
  parcels: {topic: parcels, schema: {order: int64, stops_left: int64|null}}
operators:
  with_user: {from: {left: orders, right: users}, join: {on: {left: user, right: id}}}
  countries: {from: with_user, drop: [user]}
  routed: {from: {left: parcels, right: countries}, join: {on: {left: order, right: id}, lookup: true, keep: left}}
  last_seen: {from: routed, table: {key: order}}
sinks:
  tracking: {from: last_seen, topic: tracking}
  out: {from: routed, topic: routed}
tests:
  # The row of order 1 is added again before the equal old one is taken back. That used to delete it.
  - name: a row that is replaced by its equal stays in a computed table
    steps:
      - in: {users: [{id: ann, country: de}, {id: bob, country: de}], orders: [{id: 1, user: bob}, {id: 2, user: ann}]}
      - in: {orders: [{id: 1, user: ann}, {id: 2, user: bob}]}
      - in: {parcels: [{order: 1}, {order: 2}]}
      - expect: {out: [{order: 1, country: de}, {order: 2, country: de}]}
      - in: {orders: [{id: 1, change: delete}, {id: 2, change: delete}]}
      - in: {parcels: [{order: 1}, {order: 2}]}
      - expect: {out: [{order: 1, country: null}, {order: 2, country: null}]}
  # The row with the greatest values used to stay, whatever came after it.
  - name: a table behind a join without event time takes the last row
    steps:
      - in: {parcels: [{order: 1, stops_left: 5}]}
      - in: {parcels: [{order: 1, stops_left: 4}]}
      - expect: {tracking: [{order: 1, stops_left: 4}]}
