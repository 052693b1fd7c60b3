CREATE TABLE bid (auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, `dateTime` BIGINT, extra STRING) WITH (${bid});
CREATE TABLE results (auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, `dateTime` BIGINT, extra STRING,
  `rank` BIGINT, PRIMARY KEY (auction, `rank`) NOT ENFORCED) WITH (${updates});

INSERT INTO results
SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC, extra) AS `rank` FROM bid)
WHERE `rank` <= 10;
