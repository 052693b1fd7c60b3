# tumbling, 1 M keys
sources:
  bid:
    topic: ${bid}
    schema: {bidder: int64, price: int64, dateTime: timestamp(ms)}
    event_time: {field: dateTime, out_of_order: 1s, idle: never}
operators:
  result:
    from: bid
    aggregate: {by: [bidder], window: {tumbling: 100s}, compute: {bids: count(), total: sum(price)}}
sinks:
  results: {from: result, topic: "${results}"}
