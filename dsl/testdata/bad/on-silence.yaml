pipeline: p
sources:
  readings: {topic: readings, schema: {at: timestamp}, event_time: {field: at, out_of_order: 5s}}
operators:
  minutes: {from: readings, aggregate: {window: {tumbling: 1m}, fill: {for: 5m}, compute: {n: count()}}}
sinks:
  out: {from: minutes, topic: minutes}
