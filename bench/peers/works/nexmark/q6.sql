CREATE TABLE auction (id BIGINT, seller BIGINT, expires BIGINT, `dateTime` BIGINT,
  ts AS TO_TIMESTAMP_LTZ(`dateTime`, 3), WATERMARK FOR ts AS ts - INTERVAL '4' SECOND) WITH (${auction});
CREATE TABLE bid (auction BIGINT, price BIGINT, `dateTime` BIGINT,
  ts AS TO_TIMESTAMP_LTZ(`dateTime`, 3), WATERMARK FOR ts AS ts - INTERVAL '4' SECOND) WITH (${bid});
CREATE TABLE results (seller BIGINT PRIMARY KEY NOT ENFORCED, price BIGINT) WITH (${updates});

INSERT INTO results
SELECT seller, AVG(price) FROM (
  SELECT seller, price, ROW_NUMBER() OVER (PARTITION BY seller ORDER BY expires DESC, id DESC) AS age FROM (
    SELECT a.id, a.seller, a.expires, MAX(b.price) AS price
    FROM auction a JOIN bid b ON b.auction = a.id AND b.ts BETWEEN a.ts AND a.ts + INTERVAL '1' SECOND
    WHERE b.`dateTime` <= a.expires
    GROUP BY a.id, a.seller, a.expires))
WHERE age <= 10
GROUP BY seller;
