pipeline: extension
sources:
  log: {file: app.log}
sinks:
  out: {from: log, topic: log.parquet}
