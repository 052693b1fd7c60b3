# The release kept the two instants of a repeated local time apart.
pipeline: local
zone: Europe/Berlin
options: {state_partitions: 1}
sources:
  orders: {file: '*.jsonl', format: json, schema: {at: timestamp}}
operators:
  times: {sql: "SELECT at::timestamp AS time, count(*) AS orders FROM orders GROUP BY 1"}
sinks:
  out: {from: times, topic: local}
