# Each edit replaces the column of revenue by a new one. That of the total alternates between two functions,
# since a change of its call would need consent.
pipeline: $NAME
options: {state_partitions: 2, checkpoint: 2s}
sources:
  orders:
    topic: orders
    schema: {amount: int64, at: timestamp}
    event_time: {field: at, out_of_order: 0s, idle: never, max_ahead: unlimited} # a record is dated at the start of its day
operators:
  daily:
    from: orders
    aggregate: {window: {tumbling: 1d}, emit: on_change, compute: {orders: count(), revenue$EDIT: sum(amount + $EDIT)}}
  total: {from: orders, aggregate: {compute: {orders: count(), revenue$EDIT: $FUNCTION(amount + $EDIT)}}}
sinks:
  days: {from: daily, topic: $NAME-days}
  all: {from: total, topic: $NAME-all}
