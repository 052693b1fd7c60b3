CREATE TABLE bid (auction BIGINT, price BIGINT, channel STRING, `dateTime` BIGINT) WITH (${bid});

CREATE TABLE results WITH (${results}) AS
SELECT auction, channel, price * 0.908e0 AS euro, `dateTime` FROM bid WHERE price * 0.908e0 > 10000 AND channel = 'apple';
