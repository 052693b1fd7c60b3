CREATE TABLE bid (auction BIGINT, price BIGINT, `dateTime` BIGINT,
  low AS price < 10000, mid AS price >= 10000 AND price < 1000000, high AS price >= 1000000,
  `date` AS DATE_FORMAT(TO_TIMESTAMP_LTZ(`dateTime`, 3), 'yyyy-MM-dd')) WITH (${bid});
CREATE TABLE results (auction BIGINT, `date` STRING,
  bids BIGINT, low_bids BIGINT, mid_bids BIGINT, high_bids BIGINT,
  lowest BIGINT, highest BIGINT, mean BIGINT, total BIGINT,
  PRIMARY KEY (auction, `date`) NOT ENFORCED) WITH (${updates});

INSERT INTO results
SELECT auction, `date`,
  COUNT(*), COUNT(*) FILTER (WHERE low), COUNT(*) FILTER (WHERE mid), COUNT(*) FILTER (WHERE high),
  MIN(price), MAX(price), AVG(price), SUM(price)
FROM bid GROUP BY auction, `date`;
