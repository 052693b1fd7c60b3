# The release let a row fail in the argument of sum, even inside try.
pipeline: tried
options: {state_partitions: 1}
sources:
  orders: {file: '*.jsonl', format: json, schema: {shop: string, note: string}}
operators:
  sums: {from: orders, aggregate: {by: [shop], compute: {orders: count(), noted: try(sum(int(note)))}}}
sinks:
  out: {from: sums, topic: tried}
