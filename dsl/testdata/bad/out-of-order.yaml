pipeline: p
sources:
  a: {topic: a, schema: {id: int64, at: timestamp}, event_time: at}
  b: {topic: b, schema: {id: int64, at: timestamp}, event_time: {field: at, max_ahead: 1h}}
operators:
  once: {from: [a, b], first: id}
sinks:
  once: {from: once, topic: once}
