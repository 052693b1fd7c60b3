# dedup of IDs within a day
sources:
  bid:
    topic: ${bid}
    schema: {id: string, price: int64, dateTime: timestamp(ms)}
    event_time: {field: dateTime, out_of_order: 1s, idle: never}
operators:
  once: {from: bid, dedup: {by: [id], within: 1d}}
  result: {from: once, map: {id: id, price: price}}
sinks:
  results: {from: result, topic: "${results}"}
