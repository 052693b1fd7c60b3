pipeline: ads
sources:
  clicks: {$use: lib.yaml}
sinks:
  out: {from: clicks, topic: c}
