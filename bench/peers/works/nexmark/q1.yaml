# convert prices
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: decimal(0), dateTime: int64, extra: string}
operators:
  result: {from: bid, set: {price: price * 0.908}}
sinks:
  results: {from: result, topic: "${results}"}
