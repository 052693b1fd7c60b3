# distinct bidders and auctions per day
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, dateTime: timestamp(ms)}
operators:
  result:
    sql: |
      SELECT to_char(dateTime, 'YYYY-MM-DD') AS date,
        count(*) AS bids,
        count(*) FILTER (WHERE price < 10000) AS low_bids,
        count(*) FILTER (WHERE price >= 10000 AND price < 1000000) AS mid_bids,
        count(*) FILTER (WHERE price >= 1000000) AS high_bids,
        count(DISTINCT bidder) AS bidders,
        count(DISTINCT bidder) FILTER (WHERE price < 10000) AS low_bidders,
        count(DISTINCT bidder) FILTER (WHERE price >= 10000 AND price < 1000000) AS mid_bidders,
        count(DISTINCT bidder) FILTER (WHERE price >= 1000000) AS high_bidders,
        count(DISTINCT auction) AS auctions,
        count(DISTINCT auction) FILTER (WHERE price < 10000) AS low_auctions,
        count(DISTINCT auction) FILTER (WHERE price >= 10000 AND price < 1000000) AS mid_auctions,
        count(DISTINCT auction) FILTER (WHERE price >= 1000000) AS high_auctions
      FROM bid GROUP BY 1
sinks:
  results: {from: result, topic: "${results}", key: date}
