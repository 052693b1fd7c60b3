# average winning price per category
sources:
  auction:
    topic: ${auction}
    schema: {id: int64, category: int64, dateTime: timestamp(ms), expires: timestamp(ms)}
    event_time: &time {field: dateTime, out_of_order: 4s, idle: never}
  bid:
    topic: ${bid}
    schema: {auction: int64, price: int64, dateTime: timestamp(ms)}
    event_time: *time
operators:
  result:
    sql: |
      SELECT category, floor(avg(price))::bigint AS price FROM (
        SELECT a.category, max(b.price) AS price
        FROM auction a JOIN bid b ON b.auction = a.id AND b.dateTime BETWEEN a.dateTime AND a.dateTime + INTERVAL '1' SECOND
        WHERE b.dateTime <= a.expires GROUP BY a.id, a.category)
      GROUP BY category
sinks:
  results: {from: result, topic: "${results}", key: category}
