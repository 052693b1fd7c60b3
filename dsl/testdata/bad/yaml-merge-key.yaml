pipeline: ads
sources:
  clicks: &base
    topic: a
    schema: {n: int64}
  more:
    <<: base
    topic: b
sinks:
  out: {from: [clicks, more], topic: c}
