# auctions with the most bids, hopping
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, dateTime: timestamp(ms)}
    event_time: {field: dateTime, out_of_order: 4s, idle: never}
operators:
  counts:
    from: bid
    aggregate: {by: [auction], window: {hopping: {size: 10s, slide: 2s}}, compute: {bids: count()}}
  hottest:
    from: counts
    top: {rows: 1, ties: true, order: bids desc, window: input}
  result: {from: hottest, drop: [window_start, rank]}
sinks:
  results: {from: result, topic: "${results}"}
