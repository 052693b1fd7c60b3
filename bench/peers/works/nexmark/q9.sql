CREATE TABLE auction (id BIGINT, itemName STRING, description STRING, initialBid BIGINT, reserve BIGINT,
  expires BIGINT, seller BIGINT, category BIGINT, extra STRING, `dateTime` BIGINT,
  ts AS TO_TIMESTAMP_LTZ(`dateTime`, 3), WATERMARK FOR ts AS ts - INTERVAL '4' SECOND) WITH (${auction});
CREATE TABLE bid (auction BIGINT, bidder BIGINT, price BIGINT, extra STRING, `dateTime` BIGINT,
  ts AS TO_TIMESTAMP_LTZ(`dateTime`, 3), WATERMARK FOR ts AS ts - INTERVAL '4' SECOND) WITH (${bid});
CREATE TABLE results (id BIGINT PRIMARY KEY NOT ENFORCED, itemName STRING, description STRING, initialBid BIGINT, reserve BIGINT,
  `dateTime` BIGINT, expires BIGINT, seller BIGINT, category BIGINT, extra STRING,
  bid_bidder BIGINT, bid_price BIGINT, bid_dateTime BIGINT, bid_extra STRING, `rank` BIGINT) WITH (${updates});

INSERT INTO results
SELECT * FROM (
  SELECT a.id, a.itemName, a.description, a.initialBid, a.reserve, a.`dateTime`, a.expires, a.seller, a.category, a.extra,
    b.bidder, b.price, b.`dateTime` AS bid_dateTime, b.extra AS bid_extra,
    ROW_NUMBER() OVER (PARTITION BY a.id ORDER BY b.price DESC, b.`dateTime`, b.extra) AS `rank`
  FROM auction a JOIN bid b ON b.auction = a.id AND b.ts BETWEEN a.ts AND a.ts + INTERVAL '1' SECOND
  WHERE b.`dateTime` <= a.expires)
WHERE `rank` <= 1;
