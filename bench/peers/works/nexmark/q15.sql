CREATE TABLE bid (auction BIGINT, bidder BIGINT, price BIGINT, `dateTime` BIGINT,
  low AS price < 10000, mid AS price >= 10000 AND price < 1000000, high AS price >= 1000000,
  `date` AS DATE_FORMAT(TO_TIMESTAMP_LTZ(`dateTime`, 3), 'yyyy-MM-dd')) WITH (${bid});
CREATE TABLE results (`date` STRING,
  bids BIGINT, low_bids BIGINT, mid_bids BIGINT, high_bids BIGINT,
  bidders BIGINT, low_bidders BIGINT, mid_bidders BIGINT, high_bidders BIGINT,
  auctions BIGINT, low_auctions BIGINT, mid_auctions BIGINT, high_auctions BIGINT,
  PRIMARY KEY (`date`) NOT ENFORCED) WITH (${updates});

INSERT INTO results
SELECT `date`,
  COUNT(*), COUNT(*) FILTER (WHERE low), COUNT(*) FILTER (WHERE mid), COUNT(*) FILTER (WHERE high),
  COUNT(DISTINCT bidder), COUNT(DISTINCT bidder) FILTER (WHERE low),
  COUNT(DISTINCT bidder) FILTER (WHERE mid), COUNT(DISTINCT bidder) FILTER (WHERE high),
  COUNT(DISTINCT auction), COUNT(DISTINCT auction) FILTER (WHERE low),
  COUNT(DISTINCT auction) FILTER (WHERE mid), COUNT(DISTINCT auction) FILTER (WHERE high)
FROM bid GROUP BY `date`;
