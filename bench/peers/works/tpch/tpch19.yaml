# revenue from three kinds of part
pipeline: tpch19
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_partkey: int64, l_quantity: decimal(2), l_extendedprice: decimal(2), l_discount: decimal(2), l_shipinstruct: string,
      l_shipmode: string}
  part:
    file: {path: part.parquet, follow: false}
    format: parquet
    schema: {p_partkey: int64, p_brand: string, p_size: int64, p_container: string}
operators:
  flown: {from: lineitem, filter: 'l_shipmode in ["AIR", "AIR REG"] and l_shipinstruct == "DELIVER IN PERSON"'}
  sized: {from: part, filter: p_size >= 1}
  lines_left: {from: flown, drop: [l_shipinstruct, l_shipmode]}
  lines:
    from: {left: lines_left, right: sized}
    join:
      on: {left: l_partkey, right: p_partkey}
      regular: true
      where: >-
        p_brand == "Brand#12" and p_container in ["SM CASE", "SM BOX", "SM PACK", "SM PKG"] and l_quantity >= 1 and l_quantity <= 11 and p_size <= 5
        or p_brand == "Brand#23" and p_container in ["MED BAG", "MED BOX", "MED PACK", "MED PKG"] and l_quantity >= 10 and l_quantity <= 20 and p_size <= 10
        or p_brand == "Brand#34" and p_container in ["LG CASE", "LG BOX", "LG PACK", "LG PKG"] and l_quantity >= 20 and l_quantity <= 30 and p_size <= 15
  result: {from: lines, aggregate: {compute: {revenue: sum(l_extendedprice * (1 - l_discount))}}}
sinks:
  results: {from: result, stdout: {}}
