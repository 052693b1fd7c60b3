pipeline: tables
sources:
  users:
    topic: users
    record: {id: int(key)}
    schema: {name: string, country: string}
    table: {key: id}
  readings:
    topic: readings
    schema: {device: string, status: string, at: timestamp}
    event_time: {field: at, out_of_order: 5s}
operators:
  germans: {from: users, filter: country == "de"}
  devices: {from: readings, table: {key: device, order: at, delete: status == "gone"}}
sinks:
  german_users: {from: germans, topic: germans}
  all_users: {from: users, topic: all}
  status: {from: devices, topic: devices}
tests:
  - name: a filter makes a delete of an update, and a crash does not show
    steps:
      - in: {users: [{id: 1, name: ann, country: de}, {id: 2, name: bob, country: fr}]}
      - expect: {german_users: [{id: 1, name: ann}], all_users: [{id: 1}, {id: 2}]}
      - crash: before_commit
      - in: {users: [{id: 1, name: ann, country: fr}, {id: 2, change: delete}, {id: 3, change: delete}]}
      - expect: {german_users: [{id: 1, change: delete}], all_users: [{id: 1, country: fr}, {id: 2, change: delete}]}
  - name: what changes and changes back does not leave
    steps:
      - in: {users: [{id: 1, name: ann, country: de}]}
      - expect: {all_users: [{id: 1}]}
      - in: {users: [{id: 1, name: eve, country: de}, {id: 1, name: ann, country: de}]}
      - expect: {all_users: []}
  - name: the order of a column, not that of rows
    steps:
      - in: {readings: [{device: a, status: new, at: "2026-01-01T12:00:05Z"}, {device: a, status: old, at: "2026-01-01T12:00:01Z"}]}
      - in: {readings: [{device: b, status: gone, at: "2026-01-01T12:00:05Z"}, {device: b, status: old, at: "2026-01-01T12:00:04Z"}]}
      - expect: {status: [{device: a, status: new}]}
  - name: a wrong test
    steps:
      - in: {users: [{id: 1, name: ann, country: de}]}
      - expect: {german_users: [{id: 1, change: delete}]}
