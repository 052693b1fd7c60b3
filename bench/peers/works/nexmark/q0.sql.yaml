# pass every bid through
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, dateTime: int64, extra: string}
operators:
  result:
    sql: |
      SELECT auction, bidder, price, dateTime, extra FROM bid
sinks:
  results: {from: result, topic: "${results}"}
