CREATE TABLE auction (id BIGINT, seller BIGINT, category BIGINT) WITH (${auction});
CREATE TABLE person (id BIGINT, name STRING, city STRING, state STRING) WITH (${person});

CREATE TABLE results WITH (${results}) AS
SELECT a.id, p.name, p.city, p.state
FROM auction a JOIN person p ON p.id = a.seller
WHERE a.category = 10 AND p.state IN ('OR', 'ID', 'CA');
