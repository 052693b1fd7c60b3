# The release rounded the key from a float64.
pipeline: rounded
options: {state_partitions: 1}
sources:
  orders: {file: '*.jsonl', format: json, schema: {price: decimal(2)}}
operators:
  counts: {from: orders, aggregate: {by: {rounded: 'decimal(price * (0.75 + 0.25), 0)'}, compute: {orders: count()}}}
sinks:
  out: {from: counts, topic: rounded}
