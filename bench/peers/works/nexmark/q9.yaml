# winning bid of each auction
sources:
  auction:
    topic: ${auction}
    schema: {id: int64, itemName: string, description: string, initialBid: int64, reserve: int64,
      dateTime: timestamp(ms), expires: timestamp(ms), seller: int64, category: int64, extra: string}
    event_time: &time {field: dateTime, out_of_order: 4s, idle: never}
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, dateTime: timestamp(ms), extra: string}
    event_time: *time
operators:
  offers: # no auction lasts a second
    from: {left: auction, right: bid}
    join: {on: {left: id, right: auction}, within: {after: 1s}, where: bid_dateTime <= expires, prefix: bid_}
  result:
    from: offers
    top: {rows: 1, by: [id], order: [bid_price desc, bid_dateTime, bid_extra]}
sinks:
  results: {from: result, topic: "${results}", key: [id, rank]}
