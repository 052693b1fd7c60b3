CREATE TABLE bid (id BIGINT, bidder BIGINT, price BIGINT) WITH (${bid});
CREATE TABLE person (id BIGINT, name STRING, city STRING) WITH (${person});
CREATE TABLE auction (id BIGINT, seller BIGINT, itemName STRING) WITH (${auction});

CREATE TABLE results WITH (${results}) AS
SELECT b.*, p.name, p.city, a.id AS a_id, a.itemName AS a_itemName
FROM bid b JOIN person p ON p.id = b.bidder JOIN auction a ON a.seller = b.bidder;
