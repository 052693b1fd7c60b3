# An operator that cannot correct its results, in a pipeline that states no bound.
pipeline: once
options: {state_partitions: 1}
sources:
  clicks: {topic: clicks, schema: {id: int64, ad: string, at: timestamp}, event_time: at}
operators:
  once: {from: clicks, dedup: {by: [id], within: 1h}}
sinks:
  once: {from: once, topic: once}
