# customers by number of orders
pipeline: tpch13
sources:
  orders:
    file: {path: orders.parquet, follow: false}
    format: parquet
    schema: {o_orderkey: int64, o_custkey: int64, o_comment: string}
  customer:
    file: {path: customer.parquet, follow: false}
    format: parquet
    schema: {c_custkey: int64}
operators:
  plain: {from: orders, filter: 'o_comment not matches "(?s)special.*requests"'}
  pairs_right: {from: plain, drop: [o_comment]}
  pairs: {from: {left: customer, right: pairs_right}, join: {on: {left: c_custkey, right: o_custkey}, regular: true, keep: left, prefix: r_}}
  counts: {from: pairs, aggregate: {by: [c_custkey], compute: {placed: count(r_o_orderkey)}}}
  result: {from: counts, aggregate: {by: [placed], compute: {n: count()}}}
sinks:
  results: {from: result, stdout: {}}
