# auctions with the most bids, hopping
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, dateTime: timestamp(ms)}
    event_time: {field: dateTime, out_of_order: 4s, idle: never}
operators:
  result:
    sql: |
      SELECT auction, count(*) AS bids, window_end FROM hop(bid, dateTime, INTERVAL '2' SECOND, INTERVAL '10' SECOND)
      GROUP BY auction, window_start, window_end
      QUALIFY rank() OVER (PARTITION BY window_start, window_end ORDER BY count(*) DESC) = 1
sinks:
  results: {from: result, topic: "${results}"}
