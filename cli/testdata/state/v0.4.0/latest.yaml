# A table by event time, whose last click is not its newest.
pipeline: latest
options: {state_partitions: 1}
sources:
  clicks: {topic: clicks, schema: {id: int64, ad: string, at: timestamp}, event_time: at}
operators:
  latest: {from: clicks, table: {key: ad}}
sinks:
  latest: {from: latest, topic: latest}
