CREATE TABLE bid (auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, `dateTime` BIGINT,
  low AS price < 10000, mid AS price >= 10000 AND price < 1000000, high AS price >= 1000000,
  `date` AS DATE_FORMAT(TO_TIMESTAMP_LTZ(`dateTime`, 3), 'yyyy-MM-dd')) WITH (${bid});
CREATE TABLE results (channel STRING, `date` STRING, latest STRING,
  bids BIGINT, low_bids BIGINT, mid_bids BIGINT, high_bids BIGINT,
  bidders BIGINT, low_bidders BIGINT, mid_bidders BIGINT, high_bidders BIGINT,
  auctions BIGINT, low_auctions BIGINT, mid_auctions BIGINT, high_auctions BIGINT,
  PRIMARY KEY (channel, `date`) NOT ENFORCED) WITH (${updates});

INSERT INTO results
SELECT channel, `date`, MAX(DATE_FORMAT(TO_TIMESTAMP_LTZ(`dateTime`, 3), 'HH:mm')),
  COUNT(*), COUNT(*) FILTER (WHERE low), COUNT(*) FILTER (WHERE mid), COUNT(*) FILTER (WHERE high),
  COUNT(DISTINCT bidder), COUNT(DISTINCT bidder) FILTER (WHERE low),
  COUNT(DISTINCT bidder) FILTER (WHERE mid), COUNT(DISTINCT bidder) FILTER (WHERE high),
  COUNT(DISTINCT auction), COUNT(DISTINCT auction) FILTER (WHERE low),
  COUNT(DISTINCT auction) FILTER (WHERE mid), COUNT(DISTINCT auction) FILTER (WHERE high)
FROM bid GROUP BY channel, `date`;
