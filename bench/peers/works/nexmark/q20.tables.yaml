# a join of two tables
sources:
  bid:
    topic: ${bid}
    schema: {id: int64, auction: int64, bidder: int64, price: int64, channel: string, url: string, dateTime: int64, extra: string}
    table: id
  auction:
    topic: ${auction}
    schema: {id: int64, itemName: string, description: string, initialBid: int64, reserve: int64,
      dateTime: int64, expires: int64, seller: int64, category: int64, extra: string}
operators:
  wanted: {from: auction, filter: category == 10}
  auctions: {from: wanted, table: id}
  result:
    from: {left: bid, right: auctions}
    join: {on: {left: auction, right: id}, prefix: a_}
sinks:
  results: {from: result, topic: "${results}", key: id}
