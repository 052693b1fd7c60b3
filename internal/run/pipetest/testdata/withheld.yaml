pipeline: withheld
sources:
  s: {topic: in, schema: {k: string, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
operators:
  counts: {from: s, aggregate: {by: k, window: {tumbling: 1m, lateness: 0s}, compute: {n: count()}}}
sinks:
  out: {from: counts, topic: out}
  copy: {from: s, topic: copy}
tests:
  - name: the window is still open
    steps:
      - in: {s: [{k: a, at: "2026-01-01T12:00:00Z"}]}
      - expect: {out: [{k: a}], copy: [{k: a}, {k: b}]}
  - name: the row is late
    steps:
      - advance: {s: "2026-01-01T12:05:00Z"}
      - in: {s: [{k: a, at: "2026-01-01T12:00:00Z"}]}
      - expect: {out: [{k: a}]}
  - name: neither
    steps:
      - in: {s: [{k: a, at: "2026-01-01T12:00:00Z"}]}
      - advance: {s: "2026-01-01T12:05:00Z"}
      - expect: {out: [{k: a}, {k: b}]}
