# count and sum, 1 M keys
sources:
  bid:
    topic: ${bid}
    schema: {bidder: int64, price: int64}
operators:
  result:
    from: bid
    aggregate: {by: [bidder], compute: {bids: count(), total: sum(price)}}
sinks:
  results: {from: result, topic: "${results}", key: bidder}
