# trade within nations
pipeline: tpch5
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_orderkey: int64, l_suppkey: int64, l_extendedprice: decimal(2), l_discount: decimal(2)}
  orders:
    file: {path: orders.parquet, follow: false}
    format: parquet
    schema: {o_orderkey: int64, o_custkey: int64, o_orderdate: date}
  customer:
    file: {path: customer.parquet, follow: false}
    format: parquet
    schema: {c_custkey: int64, c_nationkey: int64}
  supplier:
    file: {path: supplier.parquet, follow: false}
    format: parquet
    schema: {s_suppkey: int64, s_nationkey: int64}
  nation:
    file: {path: nation.parquet, follow: false}
    format: parquet
    schema: {n_nationkey: int64, n_name: string, n_regionkey: int64}
  region:
    file: {path: region.parquet, follow: false}
    format: parquet
    schema: {r_regionkey: int64, r_name: string}
operators:
  in_year: {from: orders, filter: o_orderdate >= "1994-01-01" and o_orderdate < "1995-01-01"}
  asia: {from: region, filter: r_name == "ASIA"}
  placed_right: {from: in_year, drop: [o_orderdate]}
  placed: {from: {left: customer, right: placed_right}, join: {on: {left: c_custkey, right: o_custkey}, regular: true}}
  lines_left: {from: placed, drop: [c_custkey]}
  lines: {from: {left: lines_left, right: lineitem}, join: {on: {left: o_orderkey, right: l_orderkey}, regular: true}}
  local_left: {from: lines, drop: [o_orderkey]}
  local: {from: {left: local_left, right: supplier}, join: {on: {left: [l_suppkey, c_nationkey], right: [s_suppkey, s_nationkey]}, regular: true}}
  nations_left: {from: local, drop: [l_suppkey]}
  nations: {from: {left: nations_left, right: nation}, join: {on: {left: c_nationkey, right: n_nationkey}, regular: true}}
  asian_left: {from: nations, drop: [c_nationkey]}
  asian_right: {from: asia, drop: [r_name]}
  asian: {from: {left: asian_left, right: asian_right}, join: {on: {left: n_regionkey, right: r_regionkey}, regular: true}}
  result: {from: asian, aggregate: {by: [n_name], compute: {revenue: sum(l_extendedprice * (1 - l_discount))}}}
sinks:
  results: {from: result, stdout: {}}
