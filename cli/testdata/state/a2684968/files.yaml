pipeline: shop
sources:
  tills: {file: "sales/*.parquet", format: parquet, schema: {amount: int64}}
  web: {file: "sales/*.avro", format: avro, schema: {amount: int64}}
operators:
  all: {from: [tills, web], aggregate: {compute: {total: sum(amount)}}}
sinks:
  totals: {from: all, file: totals.csv}
  rows: {from: tills, file: rows.jsonl.gz}
