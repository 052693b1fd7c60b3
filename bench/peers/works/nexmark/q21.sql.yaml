# extract channel ids with a pattern
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, channel: string, url: string}
operators:
  result:
    sql: |
      SELECT * FROM (
        SELECT auction, bidder, price, channel,
          CASE lower(channel) WHEN 'apple' THEN '0' WHEN 'google' THEN '1' WHEN 'facebook' THEN '2' WHEN 'baidu' THEN '3'
          ELSE substring(url FROM '(?:&|^)channel_id=([^&]*)') END AS channel_id
        FROM bid)
      WHERE channel_id IS NOT NULL
sinks:
  results: {from: result, topic: "${results}"}
