# look bids up in a fixed table
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, dateTime: int64}
  numbers:
    generate: {rows: 10000, fields: [{name: slot, kind: sequence}]}
    table: slot
operators:
  result:
    sql: |
      WITH labels AS (SELECT slot, slot::text AS label FROM numbers)
      SELECT b.*, label FROM bid b JOIN labels FOR SYSTEM_TIME AS OF proctime() ON slot = auction % 10000
sinks:
  results: {from: result, topic: "${results}"}
