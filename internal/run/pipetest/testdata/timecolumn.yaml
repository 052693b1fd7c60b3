pipeline: timecolumn
sources:
  hits: {topic: hits, schema: {page: string, n: int64}, record: {k: key}, event_time: {arrival: true, field: seen}}
  lines: {topic: lines, schema: {text: string}, event_time: {expr: timestamp(text), field: at, out_of_order: 0s}}
operators:
  seconds: {sql: "SELECT window_start, count(*) AS n FROM tumble(hits, seen, INTERVAL '1 second') GROUP BY window_start"}
  steps: {sql: "SELECT n, seen - lag(seen) OVER (PARTITION BY page ORDER BY seen) > INTERVAL '1 second' AS paused FROM hits"}
  firsts:
    sql:
      query: SELECT page, seen FROM (SELECT *, row_number() OVER (PARTITION BY page ORDER BY seen) AS r FROM hits) WHERE r = 1
      expire: 1h
  minutes: {sql: "SELECT window_start, max(at) AS latest FROM tumble(lines, at, INTERVAL '1 minute') GROUP BY window_start"}
sinks:
  stamped: {from: hits, topic: stamped}
  counted: {from: seconds, topic: counted}
  paced: {from: steps, topic: paced}
  once: {from: firsts, topic: once}
  by_minute: {from: minutes, topic: by_minute}
tests:
  - name: the column has the time of arrival
    steps:
      - advance: {hits: "2026-01-01T00:00:00Z"}
      - in: {hits: [{page: a, n: 1}]}
      - advance: {hits: "2026-01-01T00:00:05Z"}
      - crash: before_commit
      - in: {hits: [{page: a, n: 2}]}
      - advance: {hits: "2026-01-01T00:00:10Z"}
      - expect:
          stamped: [{n: 1, seen: "2026-01-01T00:00:00Z"}, {n: 2, seen: "2026-01-01T00:00:05Z"}]
          counted: [{window_start: "2026-01-01T00:00:00Z", n: 1}, {window_start: "2026-01-01T00:00:05Z", n: 1}]
          paced: [{n: 1, paused: null}, {n: 2, paused: true}]
          once: [{page: a, seen: "2026-01-01T00:00:00Z"}]
  - name: the column has the time of the expression
    steps:
      - in: {lines: [{text: "2026-01-01T00:00:30Z"}, {text: "2026-01-01T00:01:30Z"}]}
      - expect: {by_minute: [{window_start: "2026-01-01T00:00:00Z", latest: "2026-01-01T00:00:30Z"}]}
