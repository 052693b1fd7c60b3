# a window of a day
sources:
  bid:
    topic: ${bid}
    schema: {bidder: int64, price: int64, dateTime: timestamp(ms)}
    event_time: {field: dateTime, out_of_order: 1s, idle: never}
operators:
  totals:
    from: bid
    aggregate: {by: [bidder], window: {tumbling: 1d}, compute: {bids: count(), total: sum(price)}}
  result:
    from: totals
    map: {bidder: bidder, bids: bids, total: total}
sinks:
  results: {from: result, topic: "${results}"}
