# The first pipeline of a chain that states no bound. It writes a stream of windows, and a table.
pipeline: minutes
options: {state_partitions: 1}
sources:
  clicks: {topic: clicks, schema: {id: int64, ad: string, at: timestamp}, event_time: at}
operators:
  minutes: {from: clicks, aggregate: {by: ad, window: {tumbling: 1m}, compute: {n: count()}}}
  ads: {from: clicks, aggregate: {by: ad, compute: {n: count()}}}
sinks:
  minutes: {from: minutes, topic: minutes}
  ads: {from: ads, topic: ads}
