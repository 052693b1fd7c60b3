# A table without `order`. The release kept the row that it had read last, which for the ad a is not the newest.
pipeline: latest
options: {state_partitions: 1}
sources:
  clicks: {topic: clicks, schema: {id: int64, ad: string, at: timestamp}, event_time: at}
operators:
  latest: {from: clicks, table: {key: ad}}
sinks:
  latest: {from: latest, topic: latest}
