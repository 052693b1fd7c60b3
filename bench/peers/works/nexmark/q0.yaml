# pass every bid through
sources:
  result:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, dateTime: int64, extra: string}
sinks:
  results: {from: result, topic: "${results}"}
