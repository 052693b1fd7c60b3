# Later clicks have closed every window of this pipeline, so its state is empty.
pipeline: closed
options: {state_partitions: 1}
sources:
  clicks: {topic: clicks, schema: {id: int64, ad: string, at: timestamp}, event_time: at}
operators:
  early: {from: clicks, filter: id < 6}
  closed: {from: early, aggregate: {by: ad, window: {tumbling: 1m}, compute: {n: count()}}}
sinks:
  closed: {from: closed, topic: closed}
