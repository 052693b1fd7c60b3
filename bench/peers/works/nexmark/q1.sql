CREATE TABLE bid (auction BIGINT, bidder BIGINT, price BIGINT, `dateTime` BIGINT, extra STRING) WITH (${bid});

CREATE TABLE results WITH (${results}) AS
SELECT auction, bidder, price * 0.908 AS price, `dateTime`, extra FROM bid;
