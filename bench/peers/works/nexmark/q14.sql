CREATE TABLE bid (auction BIGINT, bidder BIGINT, price BIGINT, `dateTime` BIGINT, extra STRING,
  euros AS price * 0.908, h AS HOUR(TO_TIMESTAMP_LTZ(`dateTime`, 3))) WITH (${bid});

CREATE TABLE results WITH (${results}) AS
SELECT auction, bidder, euros AS price, `dateTime`, extra,
  CASE WHEN h BETWEEN 8 AND 18 THEN 'day' WHEN h IN (7, 19) THEN 'other' ELSE 'night' END AS daytime,
  CHAR_LENGTH(extra) - CHAR_LENGTH(REPLACE(extra, 'c', '')) AS cs
FROM bid WHERE euros > 1000000 AND euros < 50000000;
