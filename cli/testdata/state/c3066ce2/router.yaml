# The second pipeline of the chain. It has forwarded all that the first one wrote.
pipeline: router
sources:
  seen:
    topic: seen
    schema: {at: timestamp}
    event_time: {field: at, out_of_order: 5s, idle: never}
sinks:
  forwarded: {from: seen, topic: {name: forwarded, forward: true}}
