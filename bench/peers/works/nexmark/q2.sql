CREATE TABLE bid (auction BIGINT, price BIGINT) WITH (${bid});

CREATE TABLE results WITH (${results}) AS
SELECT * FROM bid WHERE MOD(auction, 123) = 0;
