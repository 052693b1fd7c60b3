# select a few auctions
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, price: int64}
operators:
  result: {from: bid, filter: auction % 123 == 0}
sinks:
  results: {from: result, topic: "${results}"}
