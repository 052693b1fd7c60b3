# Tables hold lists, but totals, early results and top without a window used to refuse them.
pipeline: lists
sources:
  clicks: {topic: clicks, schema: {user: string, n: int64, tags: [string], at: timestamp}, event_time: {field: at, out_of_order: 0s}}
operators:
  total: {from: clicks, aggregate: {by: user, compute: {all: collect(n)}}}
  visit: {from: clicks, aggregate: {by: user, window: {session: 1m}, emit: on_change, compute: {all: collect(n)}}}
  best: {from: clicks, top: {rows: 2, by: user, order: n desc}}
  # Right only if the list taken back is the list that was added.
  length: {from: total, aggregate: {compute: {n: sum(len(all))}}}
sinks:
  total: {from: total, topic: total}
  visit: {from: visit, topic: visit}
  best: {from: best, topic: best}
  length: {from: length, topic: length}
tests:
  - name: rows with lists are replaced, across a crash
    steps:
      - in: {clicks: [{user: ann, n: 0, tags: [a, ""], at: "2026-01-01T12:00:00Z"}]}
      - expect:
          total: [{all: [0]}]
          visit: [{all: [0], final: false}]
          best: [{tags: [a, ""], rank: 1}]
      - crash: before_commit
      - in: {clicks: [{user: ann, n: 5, tags: [], at: "2026-01-01T12:00:10Z"}]}
      - expect:
          total: [{all: [0, 5]}]
          visit: [{all: [0, 5], final: false}]
          best: [{tags: [], rank: 1}, {tags: [a, ""], rank: 2}]
      - in: {clicks: [{user: ann, n: 3, at: "2026-01-01T12:05:00Z"}]}
      - expect:
          total: [{all: [0, 5, 3]}]
          visit: [{all: [0, 5], final: true}, {all: [3], final: false}]
          best: [{tags: null, rank: 2}]
          length: [{n: 3}]
