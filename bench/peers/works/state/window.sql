SET 'state.backend.type' = 'rocksdb';
SET 'state.backend.rocksdb.use-bloom-filter' = 'true';
SET 'state.backend.rocksdb.memory.partitioned-index-filters' = 'true';
SET 'execution.checkpointing.incremental' = 'true';
SET 'taskmanager.memory.managed.consumer-weights' = 'OPERATOR:50,STATE_BACKEND:50';

CREATE TABLE bid (bidder BIGINT, price BIGINT, `dateTime` BIGINT,
  ts AS TO_TIMESTAMP_LTZ(`dateTime`, 3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH (${bid});

CREATE TABLE results WITH (${results}) AS
SELECT bidder, COUNT(*) AS bids, SUM(price) AS total
FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(ts), INTERVAL '1' DAY))
GROUP BY bidder, window_start, window_end;
