# Every commit adds the same events to each of the sinks.
pipeline: live
options: {epoch_min: 20ms}
sources:
  events: {topic: events, schema: {id: int64}}
operators:
  keyed: {from: events, set: {many: id % 101, few: id % 17}}
  by_many: {from: keyed, aggregate: {by: many, compute: {n: count()}}}
  by_few: {from: keyed, aggregate: {by: few, compute: {n: count()}}}
sinks:
  by_many: {from: by_many, topic: by-many}
  by_few: {from: by_few, topic: by-few}
  copies: {from: events, topic: copies, key: id}
