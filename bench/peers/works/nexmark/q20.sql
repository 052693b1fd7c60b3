CREATE TABLE bid (id BIGINT, auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, `dateTime` BIGINT,
  extra STRING) WITH (${bid});
CREATE TABLE auction (id BIGINT, itemName STRING, description STRING, initialBid BIGINT, reserve BIGINT,
  `dateTime` BIGINT, expires BIGINT, seller BIGINT, category BIGINT, extra STRING) WITH (${auction});

CREATE TABLE results WITH (${results}) AS
SELECT b.*,
  a.itemName AS a_itemName, a.description AS a_description, a.initialBid AS a_initialBid, a.reserve AS a_reserve,
  a.`dateTime` AS a_dateTime, a.expires AS a_expires, a.seller AS a_seller, a.category AS a_category, a.extra AS a_extra
FROM bid b JOIN auction a ON a.id = b.auction
WHERE a.category = 10;
