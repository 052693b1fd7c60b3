# interval join
sources:
  bid:
    topic: ${bid}
    schema: {bidder: int64, auction: int64, price: int64, dateTime: timestamp(ms)}
    event_time: {field: dateTime, out_of_order: 1s}
  payment:
    topic: ${payment}
    schema: {bidder: int64, price: int64, dateTime: timestamp(ms)}
    event_time: {field: dateTime, out_of_order: 1s}
operators:
  result:
    from: {left: bid, right: payment}
    join: {on: bidder, within: 2s, prefix: paid_}
sinks:
  results: {from: result, topic: "${results}"}
