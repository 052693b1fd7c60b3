# corrected windows, 10 k keys
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, price: int64, dateTime: timestamp(ms)}
    event_time: dateTime
operators:
  result:
    from: bid
    aggregate: {by: [auction], window: {tumbling: 10s}, compute: {bids: count(), total: sum(price)}}
sinks:
  results: {from: result, topic: "${results}"}
