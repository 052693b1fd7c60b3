# Filters by the clock. advance moves it, also for a source without event time.
pipeline: clock
sources:
  orders: {topic: orders, schema: {row_id: int64, at: timestamp|null}}
  offers: {topic: offers, schema: {id: int64, price: string, starts: timestamp, ends: timestamp}, table: {key: id}}
operators:
  month: {from: orders, filter: 'at > add_months(now(), -1)'}
  valid: {from: offers, filter: int(price) > 0 and now() >= starts and now() < ends}
sinks:
  month: {from: month, topic: month}
  valid: {from: valid, topic: valid}
  failed: {from: valid.errors, topic: failed}
tests:
  - name: a month before 28 to 31 March is each time 28 February
    steps:
      - advance: {orders: "2026-03-28T11:00:00Z"}
      - in: {orders: [{row_id: 1, at: "2026-02-28T12:00:00Z"}, {row_id: 1, at: "2026-02-28T12:00:00Z"}, {row_id: 2, at: 2026-01-01}, {row_id: 3}]}
      - expect: {month: [{change: set, row_id: 1}, {change: set, row_id: 1}]}
      - advance: {orders: "2026-03-28T12:00:00Z"}
      - expect: {month: [{change: delete}, {change: delete}]}
      - advance: {orders: "2026-03-29T01:00:00Z"}
      - expect: {month: [{change: set, row_id: 1}, {change: set, row_id: 1}]}
      - crash: before_commit
      - advance: {orders: "2026-03-30T23:00:00Z"}
      - expect: {month: [{change: delete}, {change: delete}]}
      - crash: between_epochs
      - advance: {orders: "2026-03-31T11:00:00Z"}
      - expect: {month: [{change: set, row_id: 1}, {change: set, row_id: 1}]}
      - advance: {orders: "2026-05-01T00:00:00Z"}
      - expect: {month: [{change: delete}, {change: delete}]}
  - name: an offer enters, changes, leaves and is extended
    steps:
      - in: {offers: [{id: 1, price: 5, starts: 2026-01-02, ends: 2026-01-04}, {id: 2, price: 0, starts: 2026-01-02, ends: 2026-01-04}, {id: 3, price: x}]}
      - advance: {offers: "2026-01-01T23:59:59.999999Z"}
      - expect: {valid: [], failed: [{node: valid}]}
      - crash: after_commit
      - advance: {offers: 2026-01-02}
      - expect: {valid: [{change: set, id: 1, price: 5}]}
      - in: {offers: [{id: 1, price: 6, starts: 2026-01-02, ends: 2026-01-03}]}
      - expect: {valid: [{change: set, id: 1, price: 6}]}
      - advance: {offers: 2026-01-03}
      - expect: {valid: [{change: delete, id: 1}]}
      - in: {offers: [{id: 1, price: 6, starts: 2026-01-02, ends: 2026-01-09}]}
      - expect: {valid: [{change: set, id: 1, price: 6}]}
