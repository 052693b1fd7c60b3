# The second pipeline of the chain. It was rewound with the first.
pipeline: tally
options: {state_partitions: 1}
sources:
  stamped: {topic: stream.stamped, schema: {cents: int64, seen: timestamp}, event_time: {field: seen}}
operators:
  total: {from: stamped, aggregate: {compute: {cents: sum(cents)}}}
sinks:
  total: {from: total, topic: table.tally}
