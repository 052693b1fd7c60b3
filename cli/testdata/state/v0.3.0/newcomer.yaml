# The release has never run this pipeline. It learns from the writers which records are outdated, and from the headers
# of `seen` how far its rows are out of order.
pipeline: newcomer
options: {state_partitions: 1}
sources:
  stamped: {topic: stream.stamped, schema: {cents: int64}}
  refunded: {topic: refunded, schema: {cents: int64}}
  seen: {topic: seen, schema: {at: timestamp}, event_time: {field: at, idle: never}}
operators:
  ordered: {from: stamped, aggregate: {compute: {cents: sum(cents)}}}
  refunds: {from: refunded, aggregate: {compute: {cents: sum(cents)}}}
  hourly: {from: seen, aggregate: {window: {tumbling: 1h}, compute: {n: count()}}}
sinks:
  ordered: {from: ordered, topic: table.ordered}
  refunds: {from: refunds, topic: table.refunds}
  hourly: {from: hourly, topic: stream.hourly}
