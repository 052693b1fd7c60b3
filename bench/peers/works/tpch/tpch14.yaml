# share of promoted parts
pipeline: tpch14
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_partkey: int64, l_extendedprice: decimal(2), l_discount: decimal(2), l_shipdate: date}
  part:
    file: {path: part.parquet, follow: false}
    format: parquet
    schema: {p_partkey: int64, p_type: string}
operators:
  shipped: {from: lineitem, filter: l_shipdate >= "1995-09-01" and l_shipdate < "1995-10-01"}
  parts_left: {from: shipped, drop: [l_shipdate]}
  parts: {from: {left: parts_left, right: part}, join: {on: {left: l_partkey, right: p_partkey}, regular: true}}
  result:
    from: parts
    aggregate: {compute: {share: '100 * sum(p_type startsWith "PROMO" ? l_extendedprice * (1 - l_discount) : 0) / sum(l_extendedprice * (1 - l_discount))'}}
sinks:
  results: {from: result, stdout: {}}
