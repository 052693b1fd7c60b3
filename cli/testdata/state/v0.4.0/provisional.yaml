# The release wrote the open day to each topic twice, with the header millrace-provisional.
pipeline: p
options: {state_partitions: 2}
sources:
  in: {topic: {name: in, end: latest}, schema: {city: string, n: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
operators:
  daily: {from: in, aggregate: {by: city, window: {tumbling: 1d}, compute: {n: sum(n)}}}
  counts: {from: in, aggregate: {by: city, window: {tumbling: 1d}, compute: {rows: count()}}}
  paired: {from: {left: daily, right: counts}, join: {on: [city, window_start, window_end], within: 0s, keep: full}}
  dated: {from: daily, map: {day: date(window_start), n: n}}
  odd: {from: daily, filter: n % 2 == 1}
  parity: {from: daily, map: {odd: n % 2 == 1}}
  best: {from: daily, top: {rows: 1, order: n desc, window: input}}
sinks:
  paired: {from: paired, topic: {name: paired, headers: {city: city}}}
  dated: {from: dated, topic: dated}
  odd: {from: odd, topic: odd}
  parity: {from: parity, topic: parity}
  best: {from: best, topic: best}
