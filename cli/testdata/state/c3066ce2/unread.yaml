# The first pipeline of a chain. It writes the rows of one partition of `views` far ahead of the other's.
pipeline: unread
options: {state_partitions: 2}
sources:
  views:
    topic: views
    schema: {user: string, item: string, wait: int64, at: timestamp}
    event_time: {field: at, out_of_order: 5s, idle: never}
  orders: {topic: orders, schema: {user: string, item: string, wait: int64}}
operators:
  timed: {from: views, basket: {by: user, expire: never}}
  untimed: {from: orders, basket: {by: user, expire: 36500d}}
sinks:
  seen: {from: views, topic: seen, key: user}
  timed: {from: timed, topic: stream.timed}
  untimed: {from: untimed, topic: stream.untimed}
