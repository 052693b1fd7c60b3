# prices per auction and day
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, price: int64, dateTime: timestamp(ms)}
operators:
  result:
    sql: |
      SELECT auction, to_char(dateTime, 'YYYY-MM-DD') AS date,
        count(*) AS bids,
        count(*) FILTER (WHERE price < 10000) AS low_bids,
        count(*) FILTER (WHERE price >= 10000 AND price < 1000000) AS mid_bids,
        count(*) FILTER (WHERE price >= 1000000) AS high_bids,
        min(price) AS lowest, max(price) AS highest, floor(avg(price))::bigint AS mean, sum(price) AS total
      FROM bid GROUP BY 1, 2
sinks:
  results: {from: result, topic: "${results}", key: [auction, date]}
