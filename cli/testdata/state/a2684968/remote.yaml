# The release was killed while the webhook's outbox had an open delivery. The topic's schema is one that
# Avro's own parser refuses. The Parquet files are those that the pipeline itself has written.
pipeline: remote
sources:
  orders: {topic: orders, format: avro, schema: {id: int64, note: string}}
  archived: {file: {path: archive, follow: true}, format: parquet, schema: {id: int64}}
sinks:
  hook: {from: orders, http: "${HOOK_URL:http://127.0.0.1:9000}"}
  archive: {from: orders, directory: {path: archive, roll: 100ms}, format: parquet}
  reread: {from: archived, topic: reread}
