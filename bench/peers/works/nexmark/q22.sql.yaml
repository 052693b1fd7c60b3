# split URLs
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, channel: string, url: string}
operators:
  result:
    sql: |
      SELECT auction, bidder, price, channel, split_part(url, '/', 4) AS dir1, split_part(url, '/', 5) AS dir2, split_part(url, '/', 6) AS dir3
      FROM bid
sinks:
  results: {from: result, topic: "${results}"}
