pipeline: ads
options: {workers: many}
sources:
  clicks: {topic: ad-clicks, schema: {ad: string}}
sinks:
  out: {from: clicks, topic: ad-out}
