pipeline: ads
options: {epoch_min: 1s}
sources:
  clicks:
    topic: ad-clicks
    schema: {ad: string, kind: string, price: int64|null, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 5s, idle: 30s}
sinks:
  out: {from: clicks, topic: ad-out}
