# lines that a carrier delayed
pipeline: tpch12
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_orderkey: int64, l_shipdate: date, l_commitdate: date, l_receiptdate: date, l_shipmode: string}
  orders:
    file: {path: orders.parquet, follow: false}
    format: parquet
    schema: {o_orderkey: int64, o_orderpriority: string}
operators:
  delayed:
    from: lineitem
    filter: 'l_shipmode in ["MAIL",
      "SHIP"] and l_commitdate < l_receiptdate and l_shipdate < l_commitdate and l_receiptdate >= "1994-01-01" and l_receiptdate < "1995-01-01"'
  lines_right: {from: delayed, drop: [l_shipdate, l_commitdate, l_receiptdate]}
  lines: {from: {left: orders, right: lines_right}, join: {on: {left: o_orderkey, right: l_orderkey}, regular: true}}
  result:
    from: lines
    aggregate: {by: [l_shipmode], compute: {urgent: 'count() where o_orderpriority in ["1-URGENT", "2-HIGH"]',
      ordinary: 'count() where o_orderpriority not in ["1-URGENT", "2-HIGH"]'}}
sinks:
  results: {from: result, stdout: {}}
