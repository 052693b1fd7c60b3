# highest bids, tumbling
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, dateTime: timestamp(ms), extra: string}
    event_time: {field: dateTime, out_of_order: 4s, idle: never}
operators:
  highest:
    from: bid
    top: {rows: 1, ties: true, order: price desc, window: {tumbling: 10s}}
  result: {from: highest, drop: [rank]}
sinks:
  results: {from: result, topic: "${results}"}
