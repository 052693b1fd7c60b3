# Records are pasted as a topic has them. An expected row compares the undeclared members that it names.
pipeline: undeclared
sources:
  kept: {topic: kept, schema: {id: int64, user: {email: string, "*": json}, items: [{sku: string, "*": json}], "*": json}}
  plain: {topic: plain, schema: {id: int64}}
operators:
  masked: {from: kept, set: {user.email: mask(user.email)}}
  latest: {from: masked, table: {key: id}}
sinks:
  out: {from: latest, topic: out}
  ids: {from: plain, topic: ids}
tests:
  - name: members pass through state and a crash
    steps:
      - in:
          kept: [{"id": 1, "user": {"email": "a@b", "name": "Ada"}, "items": [{"sku": "a", "qty": 2}], "n": 18446744073709551615, "s": "1"}]
          plain: [{"id": 1, "more": {"a": [1]}}]
      - crash: before_commit
      - expect:
          out: [{user: {email: "***", name: Ada}, items: [{sku: a, qty: 2}], n: 18446744073709551615, absent: null}]
          ids: [{id: 1}]
  - name: the whole column
    steps:
      - in: {kept: [{id: 1, user: {email: a}, x: 1}]}
      - expect: {out: [{"*": {x: 1}, user: {"*": {}}}]}
  - name: fails
    steps:
      - in: {kept: [{id: 1, user: {email: a, name: Ada}, x: 1, y: 2}]}
      - expect: {out: [{id: 1, user: {emial: "*"}, x: "1"}]}
