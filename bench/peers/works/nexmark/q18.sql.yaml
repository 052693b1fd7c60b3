# last bid per bidder and auction
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, channel: string, url: string, dateTime: timestamp(ms), extra: string}
    event_time: {field: dateTime, out_of_order: 4s, idle: never}
operators:
  result:
    sql: |
      SELECT auction, bidder, price, channel, url, dateTime, extra FROM bid
      QUALIFY row_number() OVER (PARTITION BY bidder, auction ORDER BY dateTime DESC) = 1
sinks:
  results: {from: result, topic: "${results}", key: [bidder, auction]}
