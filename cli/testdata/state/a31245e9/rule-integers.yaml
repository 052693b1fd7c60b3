# The release took an int64 for an integer, so the quotient of its sum had no fraction.
pipeline: integers
options: {state_partitions: 1}
sources:
  orders: {file: '*.jsonl', format: json, schema: {shop: string, n: int64}}
operators:
  halves: {sql: "SELECT shop, sum(n) / 2 AS half FROM orders GROUP BY shop"}
sinks:
  out: {from: halves, topic: integers}
