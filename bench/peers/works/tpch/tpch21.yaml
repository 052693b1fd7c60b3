# suppliers who held up orders
pipeline: tpch21
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_orderkey: int64, l_suppkey: int64, l_commitdate: date, l_receiptdate: date}
  orders:
    file: {path: orders.parquet, follow: false}
    format: parquet
    schema: {o_orderkey: int64, o_orderstatus: string}
  supplier:
    file: {path: supplier.parquet, follow: false}
    format: parquet
    schema: {s_suppkey: int64, s_name: string, s_nationkey: int64}
  nation:
    file: {path: nation.parquet, follow: false}
    format: parquet
    schema: {n_nationkey: int64, n_name: string}
operators:
  overdue: {from: lineitem, filter: l_receiptdate > l_commitdate}
  finished: {from: orders, filter: o_orderstatus == "F"}
  arabia: {from: nation, filter: n_name == "SAUDI ARABIA"}
  lines_right: {from: overdue, drop: [l_commitdate, l_receiptdate]}
  lines: {from: {left: supplier, right: lines_right}, join: {on: {left: s_suppkey, right: l_suppkey}, regular: true}}
  ordered_right: {from: finished, drop: [o_orderstatus]}
  ordered: {from: {left: lines, right: ordered_right}, join: {on: {left: l_orderkey, right: o_orderkey}, regular: true}}
  arabian_right: {from: arabia, drop: [n_name]}
  arabian: {from: {left: ordered, right: arabian_right}, join: {on: {left: s_nationkey, right: n_nationkey}, regular: true}}
  shared_left: {from: arabian, drop: [s_nationkey]}
  shared_right: {from: lineitem, drop: [l_commitdate, l_receiptdate]}
  shared: {from: {left: shared_left, right: shared_right}, join: {on: l_orderkey, regular: true, keep: matched, where: s_suppkey != l_suppkey}}
  alone_right: {from: overdue, drop: [l_commitdate, l_receiptdate]}
  alone: {from: {left: shared, right: alone_right}, join: {on: l_orderkey, regular: true, keep: unmatched, where: s_suppkey != l_suppkey}}
  result: {from: alone, aggregate: {by: [s_name], compute: {n: count()}}}
sinks:
  results: {from: result, stdout: {}}
