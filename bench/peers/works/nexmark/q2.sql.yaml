# select a few auctions
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, price: int64}
operators:
  result:
    sql: |
      SELECT auction, price FROM bid WHERE auction % 123 = 0
sinks:
  results: {from: result, topic: "${results}"}
