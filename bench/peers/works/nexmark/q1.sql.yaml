# convert prices
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: decimal(0), dateTime: int64, extra: string}
operators:
  result:
    sql: |
      SELECT auction, bidder, price * 0.908 AS price, dateTime, extra FROM bid
sinks:
  results: {from: result, topic: "${results}"}
