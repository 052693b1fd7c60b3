# Streams that differ in the order of their columns and in |null are merged, and a computed list is unnested.
pipeline: words
sources:
  web: {topic: web, schema: {line: string, user: {name: string|null}, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
  app: {topic: app, schema: {at: timestamp, user: {name: string}, line: string|null}, event_time: {field: at, out_of_order: 0s}}
operators:
  lists: {from: [web, app], set: {word: 'filter(split(lower(line), " "), # != "")'}}
  words: {from: lists, unnest: word}
  counts: {from: words, aggregate: {by: [word], compute: {n: count()}}}
  per_user: {from: [app, web], aggregate: {by: [user.name], window: {tumbling: 1m}, compute: {lines: count(line)}}}
sinks:
  counted: {from: counts, topic: counts}
  users: {from: per_user, topic: users}
  all: {from: [app, web], topic: all}
tests:
  - name: word count
    steps:
      - in:
          web: [{at: "2026-01-01T00:00:00Z", line: "a  B", user: null}]
          app: [{at: "2026-01-01T00:00:01Z", line: b c b, user: {name: ada}}, {line: null, user: {name: ada}}]
      - expect:
          counted: [{word: a, n: 1}, {word: b, n: 3}, {word: c, n: 1}]
          all: [{line: "a  B", user: null}, {line: b c b, user.name: ada}, {line: null, user.name: ada}]
      - advance: {web: "2026-01-01T00:02:00Z", app: "2026-01-01T00:02:00Z"}
      - expect: {users: [{user: null, lines: 1}, {user.name: ada, lines: 1}]}
