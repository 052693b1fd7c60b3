# The release rounded a product with more than nine places from a float64.
pipeline: products
options: {state_partitions: 1}
sources:
  orders: {file: '*.jsonl', format: json, schema: {shop: string, price: decimal(6), rate: decimal(6)}}
operators:
  sums: {sql: "SELECT shop, sum(round(price * rate, 2)) AS rounded, round(sum(price * rate), 2) AS total FROM orders GROUP BY shop"}
sinks:
  out: {from: sums, topic: products}
