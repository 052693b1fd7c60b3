# The release collected a list for percentile_disc.
pipeline: percentile
options: {state_partitions: 1}
sources:
  orders: {file: '*.jsonl', format: json, schema: {shop: string, n: int64}}
operators:
  medians: {sql: "SELECT shop, percentile_disc(0.5) WITHIN GROUP (ORDER BY n) AS median FROM orders GROUP BY shop"}
sinks:
  out: {from: medians, topic: percentile}
