# totals of shipped lines
pipeline: tpch1
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_quantity: decimal(2), l_extendedprice: decimal(2), l_discount: decimal(2), l_tax: decimal(2), l_returnflag: string,
      l_linestatus: string, l_shipdate: date}
operators:
  shipped: {from: lineitem, filter: l_shipdate <= "1998-09-02"}
  result:
    from: shipped
    aggregate: {by: [l_returnflag, l_linestatus], compute: {units: sum(l_quantity), gross: sum(l_extendedprice),
      revenue: sum(l_extendedprice * (1 - l_discount)), charged: sum(l_extendedprice * (1 - l_discount) * (1 + l_tax)),
      mean_quantity: avg(l_quantity), mean_price: avg(l_extendedprice), mean_discount: avg(l_discount), n: count()}}
sinks:
  results: {from: result, stdout: {}}
