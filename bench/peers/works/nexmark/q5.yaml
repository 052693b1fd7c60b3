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
  most:
    from: counts
    aggregate: {window: {tumbling: 2s}, compute: {bids: max(bids)}}
  hottest:
    from: {left: counts, right: most}
    join: {on: [window_end, bids], within: 0s, prefix: most_}
  result: {from: hottest, map: {auction: auction, bids: bids, window_end: window_end}}
sinks:
  results: {from: result, topic: "${results}"}
