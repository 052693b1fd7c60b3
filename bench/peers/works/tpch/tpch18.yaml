# orders of many units
pipeline: tpch18
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_orderkey: int64, l_quantity: decimal(2)}
  orders:
    file: {path: orders.parquet, follow: false}
    format: parquet
    schema: {o_orderkey: int64, o_custkey: int64, o_totalprice: decimal(2), o_orderdate: date}
  customer:
    file: {path: customer.parquet, follow: false}
    format: parquet
    schema: {c_custkey: int64, c_name: string}
operators:
  placed: {from: {left: customer, right: orders}, join: {on: {left: c_custkey, right: o_custkey}, regular: true}}
  lines: {from: {left: placed, right: lineitem}, join: {on: {left: o_orderkey, right: l_orderkey}, regular: true}}
  sums: {from: lineitem, aggregate: {by: [l_orderkey], compute: {units: sum(l_quantity)}}}
  large: {from: sums, filter: units > 300}
  chosen_right: {from: large, drop: [units]}
  chosen: {from: {left: lines, right: chosen_right}, join: {on: {left: o_orderkey, right: l_orderkey}, regular: true, keep: matched}}
  result: {from: chosen, aggregate: {by: [c_name, c_custkey, o_orderkey, o_orderdate, o_totalprice], compute: {units: sum(l_quantity)}}}
sinks:
  results: {from: result, stdout: {}}
