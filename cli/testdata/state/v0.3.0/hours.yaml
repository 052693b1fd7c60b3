# This pipeline reads the windows of minutes.yaml. It was killed with an open window.
pipeline: hours
options: {state_partitions: 1}
sources:
  minutes: {topic: minutes, schema: {ad: string, window_start: timestamp, n: int64}, event_time: window_start}
operators:
  hours: {from: minutes, aggregate: {window: {tumbling: 1h}, compute: {n: sum(n)}}}
sinks:
  hours: {from: hours, topic: hours}
