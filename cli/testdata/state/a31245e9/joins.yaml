# Regular joins, distinct counts that share a set, and Iceberg tables. The release was killed in the middle of its input.
pipeline: joins
options: {state_partitions: 2, checkpoint: 10m}
sources:
  views:
    topic: views
    schema: {user: string, page: int64, at: timestamp}
    event_time: {field: at, out_of_order: 0s, idle: never}
  orders: {topic: orders, schema: {user: string, item: int64}}
  refunds: {topic: refunds, schema: {item: int64, amount: int64}}
  users: {topic: users, schema: {user: string, plan: string}, table: {key: user}}
operators:
  pairs: {from: {left: views, right: orders}, join: {on: user, regular: true}}
  paired: {from: pairs, aggregate: {by: [user], compute: {pairs: count(), products: sum(page * item)}}}
  planned: {from: {left: orders, right: users}, join: {on: user, regular: true, keep: left}}
  refunded: {from: {left: orders, right: refunds}, join: {on: item, regular: true, keep: full, prefix: refund_}}
  reach:
    from: views
    aggregate:
      by: [user]
      compute:
        pages: count_distinct(page)
        early: count_distinct(page) where at < timestamp("2026-01-01T00:01:00Z")
        late: count_distinct(page) where at >= timestamp("2026-01-01T00:01:00Z")
  hourly:
    from: views
    aggregate:
      window: {tumbling: 1h}
      compute:
        pages: count_distinct(page)
        of_ann: count_distinct(page) where user == "ann"
        of_bob: count_distinct(page) where user == "bob"
sinks:
  paired: {from: paired, topic: table.paired}
  planned: {from: planned, topic: table.planned}
  refunded: {from: refunded, topic: table.refunded}
  hourly: {from: hourly, topic: stream.hourly}
  appended:
    from: orders
    iceberg: {table: shop.orders, partition_by: [user], create: true, roll: 100ms, catalog: "${LAKE_URL}", endpoint: "${LAKE_URL}", access_key: testkey, secret_key: testsecret}
  mirrored:
    from: reach
    iceberg: {table: shop.reach, create: true, roll: 100ms, catalog: "${LAKE_URL}", endpoint: "${LAKE_URL}", access_key: testkey, secret_key: testsecret}
