# The release had no row for an empty table, so its total could not be null.
pipeline: empty
options: {state_partitions: 1}
sources:
  orders: {file: '*.jsonl', format: json, schema: {shop: string, n: int64}}
operators:
  latest: {from: orders, table: {key: shop}}
  total: {from: latest, aggregate: {compute: {n: sum(n)}}}
  best: {from: total, top: {rows: 1, order: n}}
sinks:
  out: {from: best, topic: empty}
