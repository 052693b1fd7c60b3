# average price of each seller's last ten sales
sources:
  auction:
    topic: ${auction}
    schema: {id: int64, seller: int64, dateTime: timestamp(ms), expires: timestamp(ms)}
    event_time: &time {field: dateTime, out_of_order: 4s, idle: never}
  bid:
    topic: ${bid}
    schema: {auction: int64, price: int64, dateTime: timestamp(ms)}
    event_time: *time
operators:
  result:
    sql: |
      SELECT seller, floor(avg(price))::bigint AS price FROM (
        SELECT a.seller, max(b.price) AS price, row_number() OVER (PARTITION BY a.seller ORDER BY a.expires DESC, a.id DESC) AS age
        FROM auction a JOIN bid b ON b.auction = a.id AND b.dateTime BETWEEN a.dateTime AND a.dateTime + INTERVAL '1' SECOND
        WHERE b.dateTime <= a.expires GROUP BY a.id, a.seller, a.expires)
      WHERE age <= 10 GROUP BY seller
sinks:
  results: {from: result, topic: "${results}", key: seller}
