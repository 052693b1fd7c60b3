# highest bids, tumbling
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, dateTime: timestamp(ms), extra: string}
    event_time: {field: dateTime, out_of_order: 4s, idle: never}
operators:
  result:
    sql: |
      SELECT auction, bidder, price, dateTime, extra FROM tumble(bid, dateTime, INTERVAL '10' SECOND)
      QUALIFY rank() OVER (PARTITION BY window_start, window_end ORDER BY price DESC) = 1
sinks:
  results: {from: result, topic: "${results}"}
