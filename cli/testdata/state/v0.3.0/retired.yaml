# This pipeline was rewound with --downstream, wrote its row again, and was deleted.
pipeline: retired
sources:
  refunds: {topic: {name: refunds, end: latest}, schema: {cents: int64}}
sinks:
  refunded: {from: refunds, topic: refunded}
