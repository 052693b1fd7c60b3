# The release took a decimal from a list as a float64.
pipeline: lists
options: {state_partitions: 1}
sources:
  orders: {file: '*.jsonl', format: json, schema: {items: [{price: decimal(2)}]}}
operators:
  priced: {from: orders, set: {total: 'sum(items, .price)'}}
  sums: {from: priced, aggregate: {compute: {total: sum(total), largest: 'max(sum(items, .price))'}}}
sinks:
  out: {from: sums, topic: lists}
