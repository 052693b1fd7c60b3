# profit on green parts
pipeline: tpch9
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_orderkey: int64, l_partkey: int64, l_suppkey: int64, l_quantity: decimal(2), l_extendedprice: decimal(2), l_discount: decimal(2)}
  orders:
    file: {path: orders.parquet, follow: false}
    format: parquet
    schema: {o_orderkey: int64, o_orderdate: date}
  part:
    file: {path: part.parquet, follow: false}
    format: parquet
    schema: {p_partkey: int64, p_name: string}
  partsupp:
    file: {path: partsupp.parquet, follow: false}
    format: parquet
    schema: {ps_partkey: int64, ps_suppkey: int64, ps_supplycost: decimal(2)}
  supplier:
    file: {path: supplier.parquet, follow: false}
    format: parquet
    schema: {s_suppkey: int64, s_nationkey: int64}
  nation:
    file: {path: nation.parquet, follow: false}
    format: parquet
    schema: {n_nationkey: int64, n_name: string}
operators:
  green: {from: part, filter: p_name contains "green"}
  lines_left: {from: green, drop: [p_name]}
  lines: {from: {left: lines_left, right: lineitem}, join: {on: {left: p_partkey, right: l_partkey}, regular: true}}
  sold: {from: {left: lines, right: supplier}, join: {on: {left: l_suppkey, right: s_suppkey}, regular: true}}
  costs: {from: {left: sold, right: partsupp}, join: {on: {left: [p_partkey, l_suppkey], right: [ps_partkey, ps_suppkey]}, regular: true}}
  ordered_left: {from: costs, drop: [p_partkey, l_suppkey]}
  ordered: {from: {left: ordered_left, right: orders}, join: {on: {left: l_orderkey, right: o_orderkey}, regular: true}}
  nations_left: {from: ordered, drop: [l_orderkey]}
  nations: {from: {left: nations_left, right: nation}, join: {on: {left: s_nationkey, right: n_nationkey}, regular: true}}
  result:
    from: nations
    aggregate: {by: [n_name, in_year: year(o_orderdate)], compute: {profit: sum(l_extendedprice * (1 - l_discount) - ps_supplycost * l_quantity)}}
sinks:
  results: {from: result, stdout: {}}
