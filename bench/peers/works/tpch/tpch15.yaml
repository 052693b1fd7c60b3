# best supplier
pipeline: tpch15
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_suppkey: int64, l_extendedprice: decimal(2), l_discount: decimal(2), l_shipdate: date}
  supplier:
    file: {path: supplier.parquet, follow: false}
    format: parquet
    schema: {s_suppkey: int64, s_name: string, s_address: string, s_phone: string}
operators:
  shipped: {from: lineitem, filter: l_shipdate >= "1996-01-01" and l_shipdate < "1996-04-01"}
  earned: {from: shipped, aggregate: {by: [l_suppkey], compute: {revenue: sum(l_extendedprice * (1 - l_discount))}}}
  highest: {from: earned, aggregate: {compute: {most: max(revenue)}}}
  named: {from: {left: supplier, right: earned}, join: {on: {left: s_suppkey, right: l_suppkey}, regular: true}}
  compared: {from: {left: named, right: highest}, join: {on: [], keep: left}}
  best: {from: compared, filter: revenue == most}
  result: {from: best, map: {s_suppkey: s_suppkey, s_name: s_name, s_address: s_address, s_phone: s_phone, revenue: revenue, row_id: row_id}}
sinks:
  results: {from: result, stdout: {}}
