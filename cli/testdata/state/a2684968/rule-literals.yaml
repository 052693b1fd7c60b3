# The release computed 1 + 0.25 as a float64, even next to a decimal.
pipeline: literals
options: {state_partitions: 1}
sources:
  orders: {file: '*.jsonl', format: json, schema: {shop: string, price: decimal(2)}}
operators:
  sums: {from: orders, aggregate: {by: [shop], compute: {gross: 'sum(price * (1 + 0.25))'}}}
sinks:
  out: {from: sums, topic: literals}
