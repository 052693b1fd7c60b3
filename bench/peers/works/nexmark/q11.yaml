# bids per session
sources:
  bid:
    topic: ${bid}
    schema: {bidder: int64, dateTime: timestamp(ms)}
    event_time: {field: dateTime, out_of_order: 4s, idle: never}
operators:
  result:
    from: bid
    aggregate: {by: [bidder], window: {session: 10s}, compute: {bids: count()}}
sinks:
  results: {from: result, topic: "${results}"}
