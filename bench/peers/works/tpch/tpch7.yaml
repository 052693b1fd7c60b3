# trade between two nations
pipeline: tpch7
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_orderkey: int64, l_suppkey: int64, l_extendedprice: decimal(2), l_discount: decimal(2), l_shipdate: date}
  orders:
    file: {path: orders.parquet, follow: false}
    format: parquet
    schema: {o_orderkey: int64, o_custkey: int64}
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
    schema: {n_nationkey: int64, n_name: string}
operators:
  shipped: {from: lineitem, filter: l_shipdate >= "1995-01-01" and l_shipdate < "1997-01-01"}
  lines: {from: {left: supplier, right: shipped}, join: {on: {left: s_suppkey, right: l_suppkey}, regular: true}}
  ordered_left: {from: lines, drop: [s_suppkey]}
  ordered: {from: {left: ordered_left, right: orders}, join: {on: {left: l_orderkey, right: o_orderkey}, regular: true}}
  bought_left: {from: ordered, drop: [l_orderkey]}
  bought: {from: {left: bought_left, right: customer}, join: {on: {left: o_custkey, right: c_custkey}, regular: true}}
  origins_left: {from: bought, drop: [o_custkey]}
  origins: {from: {left: origins_left, right: nation}, join: {on: {left: s_nationkey, right: n_nationkey}, regular: true}}
  abroad_left: {from: origins, drop: [s_nationkey]}
  abroad:
    from: {left: abroad_left, right: nation}
    join: {on: {left: c_nationkey, right: n_nationkey}, regular: true, prefix: to_, where: n_name == "FRANCE" and to_n_name == "GERMANY"
      or n_name == "GERMANY" and to_n_name == "FRANCE"}
  result:
    from: abroad
    aggregate: {by: [seller: n_name, buyer: to_n_name, in_year: year(l_shipdate)], compute: {revenue: sum(l_extendedprice * (1 - l_discount))}}
sinks:
  results: {from: result, stdout: {}}
