# The first pipeline of a chain. It was rewound twice with --downstream, and has not run since the second time.
pipeline: rewound
options: {state_partitions: 1}
sources:
  orders: {topic: orders, schema: {cents: int64}, event_time: {arrival: true, field: seen}}
  views:
    topic: views
    schema: {page: int64, at: timestamp, client: {name: string, "*": json}, "*": json}
    event_time: {field: at, out_of_order: 3h, idle: never}
operators:
  best: {from: views, top: {rows: 1, order: page desc, window: {tumbling: 1d}}}
sinks:
  stamped: {from: orders, topic: stream.stamped}
  seen: {from: views, topic: seen}
  best: {from: best, topic: stream.best}
