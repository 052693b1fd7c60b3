pipeline: ads
sources:
  clicks: {topic: ad-clicks, schema: {ad: string}}
sinks:
  out: {from: clicks, stdout: {}}
charts:
  ads: {from: out, show: table}
