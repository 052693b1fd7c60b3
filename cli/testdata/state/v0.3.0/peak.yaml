# This pipeline reads the table of minutes.yaml as a stream of its changes, without saying so.
pipeline: peak
options: {state_partitions: 1}
sources:
  ads: {topic: ads, schema: {ad: string, n: int64}}
operators:
  peak: {from: ads, aggregate: {compute: {n: max(n)}}}
sinks:
  peak: {from: peak, topic: peak}
