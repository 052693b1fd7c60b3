pipeline: ads
sources:
  a: {topic: a, schema: {id: int64, at: timestamp}, event_time: at, table: {key: id, history: true, expire: 1d}}
  b: {topic: b, schema: {at: timestamp}, event_time: {arrival: true, idle: 5s}}
sinks:
  out: {from: b, topic: c}
