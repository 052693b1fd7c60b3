# cost of discounts
pipeline: tpch6
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_quantity: decimal(2), l_extendedprice: decimal(2), l_discount: decimal(2), l_shipdate: date}
operators:
  discounted:
    from: lineitem
    filter: l_shipdate >= "1994-01-01" and l_shipdate < "1995-01-01" and l_discount >= 0.05 and l_discount <= 0.07 and l_quantity < 24
  result: {from: discounted, aggregate: {compute: {forgone: sum(l_extendedprice * l_discount)}}}
sinks:
  results: {from: result, stdout: {}}
