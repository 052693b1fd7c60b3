# Corrected windows on two workers.
pipeline: shared
options: {workers: 2, state_partitions: 2}
sources:
  clicks: {topic: clicks, schema: {id: int64, ad: string, at: timestamp}, event_time: at}
operators:
  shared: {from: clicks, aggregate: {by: ad, window: {tumbling: 1m}, compute: {n: count()}}}
sinks:
  shared: {from: shared, topic: shared}
