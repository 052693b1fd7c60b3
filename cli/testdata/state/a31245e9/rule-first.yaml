# The release kept the first row of each key as a table, despite expire.
pipeline: first
options: {state_partitions: 1}
sources:
  orders:
    file: '*.jsonl'
    format: json
    schema: {shop: string, n: int64, at: timestamp}
    event_time: {field: at, out_of_order: 0s}
operators:
  firsts:
    sql:
      query: |
        WITH lagged AS (SELECT shop, n, at, lag(n) OVER (PARTITION BY shop ORDER BY at) AS before FROM orders),
        ranked AS (SELECT *, row_number() OVER (PARTITION BY shop ORDER BY at) AS r FROM lagged)
        SELECT shop, n, before FROM ranked WHERE r = 1
      expire: 365d
sinks:
  out: {from: firsts, topic: first}
