pipeline: ads
x-a: {$use: "#x-b"}
x-b: {$use: "#x-a"}
sources:
  clicks: {$use: "#x-a"}
sinks:
  out: {from: clicks, topic: c}
