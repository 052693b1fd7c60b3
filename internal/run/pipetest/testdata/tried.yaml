pipeline: tried
sources:
  rows: {topic: rows, format: json, schema: {k: string, v: int64, at: timestamp(s)}, event_time: {field: at, out_of_order: 0s}}
operators:
  totals: {from: rows, aggregate: {by: [k], compute: {n: count(), parts: try(sum(10 / v)), total: try(sum(v)), big: try(count() where 10 / v > 1)}}}
  minutes: {from: rows, aggregate: {by: [k], window: {tumbling: 1m}, compute: {n: count(), parts: 'try(sum(10 / v)) ?? -1', total: try(sum(v))}}}
  pairs: {from: rows, aggregate: {by: [k], window: {last_rows: 2}, compute: {parts: try(sum(10 / v)), before: try(previous(10 / v))}}}
sinks:
  totals: {from: totals, topic: totals}
  minutes: {from: minutes, topic: minutes}
  pairs: {from: pairs, topic: pairs}
tests:
  - name: a row whose argument fails still counts, and the call is null while that row is in it
    steps:
      - in:
          rows: [{k: a, v: 0, at: 1767225600}, {k: a, v: 5, at: 1767225601}, {k: a, v: 10, at: 1767225661}, {k: b, v: 2, at: 1767225662}]
      - advance: {rows: "2026-01-02T00:00:00Z"}
      - expect:
          totals: [{k: a, n: 3, parts: null, total: 15, big: null}, {k: b, n: 1, parts: 5, total: 2, big: 1}]
          minutes: [{k: a, n: 2, parts: -1}, {k: a, n: 1, parts: 1}, {k: b, n: 1, parts: 5}]
          pairs: [{v: 0, parts: null, before: null}, {v: 5, parts: null, before: null}, {v: 10, parts: 3, before: 2}, {v: 2, parts: 5, before: null}]
  - name: a sum that overflows
    steps:
      - in:
          rows: [{k: a, v: 9223372036854775807, at: 1767225600}, {k: a, v: 5, at: 1767225601}]
      - advance: {rows: "2026-01-02T00:00:00Z"}
      - expect:
          totals: [{k: a, n: 2, total: null}]
          minutes: [{k: a, n: 2, total: null}]
