SET 'state.backend.type' = 'rocksdb';
SET 'state.backend.rocksdb.use-bloom-filter' = 'true';
SET 'execution.checkpointing.incremental' = 'true';
SET 'taskmanager.memory.managed.size' = '4 gb';
SET 'table.exec.mini-batch.enabled' = 'false';
SET 'table.exec.state.ttl' = '1 d';

CREATE TABLE bid (id STRING, price BIGINT, arrival AS PROCTIME()) WITH (${bid});

CREATE TABLE results WITH (${results}) AS
SELECT id, price
FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY id ORDER BY arrival) AS place FROM bid)
WHERE place = 1;
