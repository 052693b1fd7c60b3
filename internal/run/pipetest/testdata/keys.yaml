pipeline: keys
sources:
  users:
    topic: users
    record: {id: int(key)}
    schema: {name: string, team: string, since: int64, tags: [string]}
    table: {key: id}
operators:
  longest: {from: users, table: {key: team, order: 0 - since}}
  tags: {from: users, unnest: tags}
  per_tag: {from: tags, aggregate: {by: tags, compute: {users: count()}}}
  tag_of_user: {from: tags, table: {key: [id, tags]}}
sinks:
  longest: {from: longest, topic: longest}
  per_tag: {from: per_tag, topic: per-tag}
  tag_of_user: {from: tag_of_user, topic: tag-of-user}
tests:
  - name: when a row goes, the next one of its new key holds again
    steps:
      - in: {users: [{id: 1, name: ann, team: red, since: 2019}, {id: 2, name: bob, team: red, since: 2021}, {id: 3, name: eve, team: blue, since: 2020}]}
      - expect: {longest: [{team: red, name: ann}, {team: blue, name: eve}]}
      - crash: before_commit
      - in: {users: [{id: 1, name: ann, team: blue, since: 2019}]}
      - expect: {longest: [{team: red, name: bob}, {team: blue, name: ann}]}
      - in: {users: [{id: 2, change: delete}, {id: 3, name: eva, team: blue, since: 2020}]}
      - expect: {longest: [{team: red, change: delete}]}
  - name: elements of a table have no key, and can get one
    steps:
      - in: {users: [{id: 1, tags: [a, b]}, {id: 2, tags: [b, b]}]}
      - expect: {per_tag: [{tags: a, users: 1}, {tags: b, users: 3}], tag_of_user: [{id: 1, tags: a}, {id: 1, tags: b}, {id: 2, tags: b}]}
      - crash: before_commit
      - in: {users: [{id: 1, tags: [b]}, {id: 2, tags: [b]}]}
      - expect: {per_tag: [{tags: a, change: delete}, {tags: b, users: 2}], tag_of_user: [{id: 1, tags: a, change: delete}]}
