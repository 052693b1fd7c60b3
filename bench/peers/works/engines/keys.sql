CREATE TABLE bid (bidder BIGINT, price BIGINT, `dateTime` BIGINT,
  ts AS TO_TIMESTAMP_LTZ(`dateTime`, 3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH (${bid});

CREATE TABLE results WITH (${results}) AS
SELECT bidder, window_start, window_end, COUNT(*) AS bids, SUM(price) AS total
FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(ts), INTERVAL '100' SECOND(3)))
GROUP BY bidder, window_start, window_end;
