# As rule-local.yaml, but today's code for the time comes after `branch` in the key.
pipeline: branches
zone: Europe/Berlin
options: {state_partitions: 1}
sources:
  orders: {file: '*.jsonl', format: json, schema: {branch: string, at: timestamp}}
operators:
  times: {sql: "SELECT branch, at::timestamp AS time, count(*) AS orders FROM orders GROUP BY 1, 2"}
sinks:
  out: {from: times, topic: branches}
