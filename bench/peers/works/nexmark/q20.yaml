# join bids with their auctions
sources:
  bid:
    topic: ${bid}
    schema: {id: int64, auction: int64, bidder: int64, price: int64, channel: string, url: string, dateTime: int64, extra: string}
  auction:
    topic: ${auction}
    schema: {id: int64, itemName: string, description: string, initialBid: int64, reserve: int64,
      dateTime: int64, expires: int64, seller: int64, category: int64, extra: string}
operators:
  wanted: {from: auction, filter: category == 10}
  result:
    from: {left: bid, right: wanted}
    join: {on: {left: auction, right: id}, regular: true, prefix: a_}
sinks:
  results: {from: result, topic: "${results}"}
