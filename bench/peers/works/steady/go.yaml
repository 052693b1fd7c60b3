# a Go operator, 10 k keys
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, price: int64}
operators:
  result:
    from: bid
    count_bids: {by: [auction], least: 10000, expire: never}
sinks:
  results: {from: result, topic: "${results}"}
