pipeline: joined
sources:
  orders: {topic: orders, record: {id: int(key)}, schema: {user: string, total: int64}, table: {key: id}}
  users: {topic: users, record: {id: key}, schema: {name: string, country: string, tags: [string]}, table: {key: id}}
operators:
  orders_with_user: {from: {left: orders, right: users}, join: {on: {left: user, right: id}, keep: left}}
  by_country: {from: orders_with_user, aggregate: {by: [country], compute: {total: sum(total)}}}
sinks:
  board: {from: orders_with_user, topic: board}
  countries: {from: by_country, topic: countries}
tests:
  - name: a change on either side
    steps:
      - in: {orders: [{id: 1, user: ann, total: 5}, {id: 2, user: ann, total: 7}, {id: 3, user: eve, total: 1}], users: [{id: ann, name: Ann, country: de, tags: [a, b]}]}
      - expect:
          board: [{id: 1, user: ann, name: Ann}, {id: 2, name: Ann, tags: [a, b]}, {id: 3, name: null}]
          countries: [{country: de, total: 12}, {country: null, total: 1}]
      - crash: before_commit
      - in: {users: [{id: ann, name: Ann, country: fr}], orders: [{id: 2, user: eve, total: 7}]}
      - expect:
          board: [{id: 1, country: fr}, {id: 2, user: eve, country: null}]
          countries: [{country: de, change: delete}, {country: fr, total: 5}, {country: null, total: 8}]
      - in: {users: [{id: ann, change: delete}], orders: [{id: 3, change: delete}]}
      - expect: {board: [{id: 1, user: ann, name: null, tags: null}, {id: 3, change: delete}]}
