# customers who return the most
pipeline: tpch10
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_orderkey: int64, l_extendedprice: decimal(2), l_discount: decimal(2), l_returnflag: string}
  orders:
    file: {path: orders.parquet, follow: false}
    format: parquet
    schema: {o_orderkey: int64, o_custkey: int64, o_orderdate: date}
  customer:
    file: {path: customer.parquet, follow: false}
    format: parquet
    schema: {c_custkey: int64, c_name: string, c_address: string, c_nationkey: int64, c_phone: string, c_acctbal: decimal(2), c_comment: string}
  nation:
    file: {path: nation.parquet, follow: false}
    format: parquet
    schema: {n_nationkey: int64, n_name: string}
operators:
  in_quarter: {from: orders, filter: o_orderdate >= "1993-10-01" and o_orderdate < "1994-01-01"}
  returned: {from: lineitem, filter: l_returnflag == "R"}
  placed_right: {from: in_quarter, drop: [o_orderdate]}
  placed: {from: {left: customer, right: placed_right}, join: {on: {left: c_custkey, right: o_custkey}, regular: true}}
  lines_right: {from: returned, drop: [l_returnflag]}
  lines: {from: {left: placed, right: lines_right}, join: {on: {left: o_orderkey, right: l_orderkey}, regular: true}}
  nations_left: {from: lines, drop: [o_orderkey]}
  nations: {from: {left: nations_left, right: nation}, join: {on: {left: c_nationkey, right: n_nationkey}, regular: true}}
  result:
    from: nations
    aggregate: {by: [c_custkey, c_name, c_acctbal, c_phone, n_name, c_address, c_comment],
      compute: {revenue: sum(l_extendedprice * (1 - l_discount))}}
sinks:
  results: {from: result, stdout: {}}
