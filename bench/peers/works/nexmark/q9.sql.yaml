# winning bid of each auction
sources:
  auction:
    topic: ${auction}
    schema: {id: int64, itemName: string, description: string, initialBid: int64, reserve: int64,
      dateTime: timestamp(ms), expires: timestamp(ms), seller: int64, category: int64, extra: string}
    event_time: &time {field: dateTime, out_of_order: 4s, idle: never}
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, dateTime: timestamp(ms), extra: string}
    event_time: *time
operators:
  result:
    sql: |
      SELECT * FROM (
        SELECT a.*, b.bidder AS bid_bidder, b.price AS bid_price, b.dateTime AS bid_dateTime, b.extra AS bid_extra,
          row_number() OVER (PARTITION BY a.id ORDER BY b.price DESC, b.dateTime, b.extra) AS rank
        FROM auction a JOIN bid b ON b.auction = a.id AND b.dateTime BETWEEN a.dateTime AND a.dateTime + INTERVAL '1' SECOND
        WHERE b.dateTime <= a.expires)
      WHERE rank <= 1
sinks:
  results: {from: result, topic: "${results}", key: [id, rank]}
