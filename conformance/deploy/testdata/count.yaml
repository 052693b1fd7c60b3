pipeline: count
options: {workers: 2, state_partitions: 2}
sources:
  in: {topic: in, format: json, schema: {id: int64, key: int64}}
operators:
  per_key: {from: in, aggregate: {by: [key], compute: {rows: count()}}}
sinks:
  copies: {from: in, topic: copies, format: json}
  counts: {from: per_key, topic: counts, key: key, format: json}
