# The release left the object `owner` without the join's prefix.
pipeline: prefix
options: {state_partitions: 1}
sources:
  orders: {file: '*.jsonl', format: json, schema: {shop: string, n: int64}}
  shops: {file: shops.json, format: json, schema: {shop: string, owner: {name: string}}, table: shop}
operators:
  joined: {from: {left: orders, right: shops}, join: {on: shop, prefix: shop_}}
  least: {from: joined, top: {rows: 1, by: [shop], order: n}}
sinks:
  out: {from: least, topic: prefix}
