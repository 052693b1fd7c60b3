# Follows a folder that gets a file each day, and loses the old ones.
pipeline: logs
options: {state_partitions: 2, checkpoint: 2s}
sources:
  lines:
    file: {path: logs/*.jsonl, follow: true}
    schema: {at: timestamp}
    event_time: {field: at, out_of_order: 0s, idle: 4s, on_silence: advance}
operators:
  daily: {from: lines, aggregate: {window: {tumbling: 1d}, compute: {orders: count()}}}
sinks:
  days: {from: daily, topic: logs-days}
