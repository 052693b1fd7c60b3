# This pipeline reads the table of minutes.yaml as a table.
pipeline: overall
options: {state_partitions: 1}
sources:
  ads: {topic: ads, schema: {ad: string, n: int64}, table: ad}
operators:
  overall: {from: ads, aggregate: {compute: {n: sum(n)}}}
sinks:
  overall: {from: overall, topic: overall}
