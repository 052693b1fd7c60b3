# The release failed to format a time that the pipeline's zone skips.
pipeline: text
zone: Europe/Berlin
options: {state_partitions: 1}
sources:
  orders: {file: '*.jsonl', format: json, schema: {at: timestamp}}
operators:
  hours: {sql: "SELECT to_char(at AT TIME ZONE 'UTC', 'HH24') AS hour, count(*) AS orders FROM orders GROUP BY 1"}
sinks:
  out: {from: hours, topic: text}
