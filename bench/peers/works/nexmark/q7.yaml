# highest bids, tumbling
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, dateTime: timestamp(ms), extra: string}
    event_time: {field: dateTime, out_of_order: 4s, idle: never}
operators:
  highest:
    from: bid
    aggregate: {window: {tumbling: 10s}, compute: {price: max(price)}}
  equal:
    from: {left: bid, right: highest}
    join: {on: price, within: {after: 10s}}
  inside: {from: equal, filter: dateTime >= window_start}
  result: {from: inside, drop: [window_start, window_end]}
sinks:
  results: {from: result, topic: "${results}"}
