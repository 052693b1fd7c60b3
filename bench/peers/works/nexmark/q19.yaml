# ten highest bids per auction
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, channel: string, url: string, dateTime: int64, extra: string}
operators:
  result:
    from: bid
    top: {rows: 10, by: [auction], order: [price desc, extra]}
sinks:
  results: {from: result, topic: "${results}", key: [auction, rank]}
