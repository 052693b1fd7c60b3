# The second pipeline of the chain. The watermark of the first holds `seen` back, and the clock of `offers` runs.
pipeline: behind
options: {state_partitions: 1}
sources:
  seen: {topic: seen, schema: {at: timestamp}, event_time: {field: at, idle: never}}
  offers: {topic: offers, schema: {at: timestamp}, event_time: {field: at, idle: 1s}}
operators:
  hourly: {from: seen, aggregate: {window: {tumbling: 1h}, compute: {n: count()}}}
  daily: {from: offers, aggregate: {window: {tumbling: 1d}, compute: {n: count()}}}
sinks:
  hourly: {from: hourly, topic: stream.hourly}
  daily: {from: daily, topic: stream.daily}
