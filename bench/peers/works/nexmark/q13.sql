CREATE TABLE bid (auction BIGINT, bidder BIGINT, price BIGINT, `dateTime` BIGINT) WITH (${bid});

-- Flink's own lookup connectors need a database. This function is a lookup whose cache always hits.
CREATE FUNCTION labels AS 'Flink$Labels';

CREATE TABLE results WITH (${results}) AS
SELECT auction, bidder, price, `dateTime`, label FROM bid, LATERAL TABLE(labels(MOD(auction, 10000))) AS l(label);
