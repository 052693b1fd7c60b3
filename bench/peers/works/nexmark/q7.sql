CREATE TABLE bid (auction BIGINT, bidder BIGINT, price BIGINT, extra STRING, `dateTime` BIGINT,
  ts AS TO_TIMESTAMP_LTZ(`dateTime`, 3), WATERMARK FOR ts AS ts - INTERVAL '4' SECOND) WITH (${bid});

CREATE VIEW windowed AS
SELECT * FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(ts), INTERVAL '10' SECOND));

CREATE TABLE results WITH (${results}) AS
SELECT b.auction, b.bidder, b.price, b.`dateTime`, b.extra
FROM windowed b JOIN (SELECT window_start, window_end, MAX(price) AS price FROM windowed GROUP BY window_start, window_end) highest
ON b.window_start = highest.window_start AND b.window_end = highest.window_end AND b.price = highest.price;
