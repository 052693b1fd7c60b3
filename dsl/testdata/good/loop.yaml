pipeline: loop
sources:
  events: {topic: events-all, schema: {kind: string}}
sinks:
  by_kind: {from: events, topic: events-}
