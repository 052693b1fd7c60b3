# orders with an overdue line
pipeline: tpch4
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_orderkey: int64, l_commitdate: date, l_receiptdate: date}
  orders:
    file: {path: orders.parquet, follow: false}
    format: parquet
    schema: {o_orderkey: int64, o_orderdate: date, o_orderpriority: string}
operators:
  in_quarter: {from: orders, filter: o_orderdate >= "1993-07-01" and o_orderdate < "1993-10-01"}
  overdue: {from: lineitem, filter: l_commitdate < l_receiptdate}
  delayed_left: {from: in_quarter, drop: [o_orderdate]}
  delayed_right: {from: overdue, drop: [l_commitdate, l_receiptdate]}
  delayed: {from: {left: delayed_left, right: delayed_right}, join: {on: {left: o_orderkey, right: l_orderkey}, regular: true, keep: matched}}
  result: {from: delayed, aggregate: {by: [o_orderpriority], compute: {n: count()}}}
sinks:
  results: {from: result, stdout: {}}
