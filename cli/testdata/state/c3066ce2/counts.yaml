# The last pipeline of the chain. It was stopped before either of its topics had a record.
pipeline: counts
options: {state_partitions: 1}
sources:
  seen: {topic: seen, schema: {at: timestamp}, event_time: {field: at, out_of_order: 5s, idle: never}}
  forwarded: {topic: forwarded, schema: {at: timestamp}, event_time: {field: at, out_of_order: 5s, idle: never}}
operators:
  seen_hourly: {from: seen, aggregate: {window: {tumbling: 1h}, compute: {n: count()}}}
  forwarded_hourly: {from: forwarded, aggregate: {window: {tumbling: 1h}, compute: {n: count()}}}
sinks:
  seen_hourly: {from: seen_hourly, topic: stream.seen}
  forwarded_hourly: {from: forwarded_hourly, topic: stream.forwarded}
