# The release read Debezium's dates in UTC, whatever the pipeline's zone.
pipeline: debezium
zone: Europe/Berlin
options: {state_partitions: 1}
sources:
  days: {file: '*.events', format: debezium, schema: {day: timestamp, n: int64}, table: {key: day}}
operators:
  sums: {from: days, aggregate: {compute: {days: count(), n: sum(n)}}}
sinks:
  out: {from: sums, topic: debezium}
