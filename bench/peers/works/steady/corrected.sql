SET 'table.optimizer.agg-phase-strategy' = 'ONE_PHASE';
CREATE TABLE bid (auction BIGINT, price BIGINT, `dateTime` BIGINT) WITH (${bid});
CREATE TABLE results (auction BIGINT, window_start BIGINT, window_end BIGINT, bids BIGINT, total BIGINT,
  PRIMARY KEY (auction, window_start) NOT ENFORCED) WITH (${updates});

INSERT INTO results
SELECT auction, window_start, window_start + 10000, COUNT(*), SUM(price)
FROM (SELECT auction, price, `dateTime` - MOD(`dateTime`, 10000) AS window_start FROM bid)
GROUP BY auction, window_start;
