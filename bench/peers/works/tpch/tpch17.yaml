# revenue from small quantities
pipeline: tpch17
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_partkey: int64, l_quantity: decimal(2), l_extendedprice: decimal(2)}
  part:
    file: {path: part.parquet, follow: false}
    format: parquet
    schema: {p_partkey: int64, p_brand: string, p_container: string}
operators:
  boxed: {from: part, filter: p_brand == "Brand#23" and p_container == "MED BOX"}
  lines_right: {from: boxed, drop: [p_brand, p_container]}
  lines: {from: {left: lineitem, right: lines_right}, join: {on: {left: l_partkey, right: p_partkey}, regular: true}}
  usual: {from: lineitem, aggregate: {by: [l_partkey], compute: {bound: 0.2 * avg(l_quantity)}}}
  compared: {from: {left: lines, right: usual}, join: {on: l_partkey, regular: true, keep: left}}
  small: {from: compared, filter: l_quantity < bound}
  result: {from: small, aggregate: {compute: {yearly: sum(l_extendedprice) / 7}}}
sinks:
  results: {from: result, stdout: {}}
