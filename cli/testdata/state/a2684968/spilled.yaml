# The release read the file with more state than memory.
pipeline: spilled
options: {state_partitions: 2, state_memory: 1MiB}
sources:
  visits:
    file: visits.jsonl
    format: json
    schema: {user: int64, page: string, at: timestamp}
    event_time: {field: at, out_of_order: 5s}
operators:
  totals: {from: visits, aggregate: {by: [user], compute: {n: count(), pages: count_distinct(page)}}}
  once: {from: visits, dedup: {by: [user], within: 1d}}
  best: {from: visits, top: {rows: 1, by: [user], order: at desc, window: {tumbling: 1d}}}
sinks:
  totals: {from: totals, file: totals.csv, format: csv}
  once: {from: once, file: once.csv, format: csv}
  best: {from: best, file: best.csv, format: csv}
