# largest unshipped orders
pipeline: tpch3
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_orderkey: int64, l_extendedprice: decimal(2), l_discount: decimal(2), l_shipdate: date}
  orders:
    file: {path: orders.parquet, follow: false}
    format: parquet
    schema: {o_orderkey: int64, o_custkey: int64, o_orderdate: date, o_shippriority: int64}
  customer:
    file: {path: customer.parquet, follow: false}
    format: parquet
    schema: {c_custkey: int64, c_mktsegment: string}
operators:
  builders: {from: customer, filter: c_mktsegment == "BUILDING"}
  early: {from: orders, filter: o_orderdate < "1995-03-15"}
  unshipped: {from: lineitem, filter: l_shipdate > "1995-03-15"}
  placed_left: {from: builders, drop: [c_mktsegment]}
  placed: {from: {left: placed_left, right: early}, join: {on: {left: c_custkey, right: o_custkey}, regular: true}}
  lines_left: {from: placed, drop: [c_custkey]}
  lines_right: {from: unshipped, drop: [l_shipdate]}
  lines: {from: {left: lines_left, right: lines_right}, join: {on: {left: o_orderkey, right: l_orderkey}, regular: true}}
  result: {from: lines, aggregate: {by: [o_orderkey, o_orderdate, o_shippriority], compute: {revenue: sum(l_extendedprice * (1 - l_discount))}}}
sinks:
  results: {from: result, stdout: {}}
