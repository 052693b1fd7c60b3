# a Go operator, 10 k keys
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, price: int64, dateTime: timestamp(ms)}
    event_time: {field: dateTime, out_of_order: 1s}
operators:
  result:
    from: bid
    count_bids: {by: [auction], least: 10000, expire: 1h}
sinks:
  results: {from: result, topic: "${results}"}
