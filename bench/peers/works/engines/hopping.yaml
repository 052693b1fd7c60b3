# hopping, 5 panes, 10 k keys
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, dateTime: timestamp(ms)}
    event_time: {field: dateTime, out_of_order: 1s, idle: never}
operators:
  result:
    from: bid
    aggregate: {by: [auction], window: {hopping: {size: 10s, slide: 2s}}, compute: {bids: count()}}
sinks:
  results: {from: result, topic: "${results}"}
