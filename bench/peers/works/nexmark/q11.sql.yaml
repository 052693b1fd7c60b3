# bids per session
sources:
  bid:
    topic: ${bid}
    schema: {bidder: int64, dateTime: timestamp(ms)}
    event_time: {field: dateTime, out_of_order: 4s, idle: never}
operators:
  result:
    sql: |
      SELECT bidder, window_start, window_end, count(*) AS bids FROM session(bid, dateTime, INTERVAL '10' SECOND)
      GROUP BY bidder, window_start, window_end
sinks:
  results: {from: result, topic: "${results}"}
