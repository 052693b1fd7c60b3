# ten highest bids per auction
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, channel: string, url: string, dateTime: int64, extra: string}
operators:
  result:
    sql: |
      SELECT * FROM (SELECT *, row_number() OVER (PARTITION BY auction ORDER BY price DESC, extra) AS rank FROM bid) WHERE rank <= 10
sinks:
  results: {from: result, topic: "${results}", key: [auction, rank]}
