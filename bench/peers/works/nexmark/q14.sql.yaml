# compute columns
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: decimal(0), dateTime: int64, extra: string}
operators:
  result:
    sql: |
      SELECT auction, bidder, euros AS price, dateTime, extra,
        CASE WHEN h BETWEEN 8 AND 18 THEN 'day' WHEN h IN (7, 19) THEN 'other' ELSE 'night' END AS daytime,
        length(extra) - length(replace(extra, 'c', '')) AS cs
      FROM (SELECT *, price * 0.908 AS euros, extract(hour FROM to_timestamp(dateTime / 1000)) AS h FROM bid)
      WHERE euros > 1000000 AND euros < 50000000
sinks:
  results: {from: result, topic: "${results}"}
