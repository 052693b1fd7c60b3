# Nothing in it is wrong, and nothing that lint asks for is said.
pipeline: careless
sources:
  clicks:
    topic: ad-clicks
    schema: {ad: string, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 0s}
operators:
  minutes:
    from: clicks
    aggregate: {by: ad, window: 1m, compute: {n: count()}}
  once: {from: clicks, first: ad}
sinks:
  first: {from: once, topic: ad-first}
  out: {from: minutes, topic: ad-minutes}
