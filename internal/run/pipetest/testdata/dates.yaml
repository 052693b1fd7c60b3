pipeline: dates
zone: America/Lima
sources:
  orders:
    topic: orders
    schema: {id: int64, day: date, due: date|null}
    event_time: {expr: timestamp(day), out_of_order: 0s, idle: never}
  rates: {topic: rates, record: {day: date(key)}, schema: {rate: int64}, table: {key: day}}
operators:
  current: {from: orders, table: {key: id, order: day}}
  priced: {from: {left: current, right: rates}, join: {on: day}}
  by_month:
    from: priced
    aggregate:
      by: {month: 'truncate(day, "1mo")'}
      compute: {earliest: min(due), days: count_distinct(day), term: max(due - day), rate: sum(rate)}
  by_week:
    from: orders
    aggregate:
      window: {tumbling: 1w, lateness: 0s}
      compute: {opened: first(day), latest: max(due), days: collect_distinct(day)}
  checked: {from: orders, filter: day + id * 1000000 > day}
sinks:
  months: {from: by_month, topic: months}
  weeks: {from: by_week, topic: weeks}
  checked: {from: checked, topic: checked}
  failed: {from: checked.errors, topic: failed}
tests:
  - name: dates are keys, join columns and results, also after a crash
    steps:
      - in: {rates: [{day: 2026-01-30, rate: 1}, {day: 2026-01-31, rate: 2}, {day: 2026-02-03, rate: 4}]}
      - in: {orders: [{id: 1, day: 2026-01-30, due: 2026-02-01}, {id: 2, day: 2026-01-31, due: 2026-03-01}]}
      - expect: {months: [{month: 2026-01-01, earliest: 2026-02-01, days: 2, term: 29, rate: 3}]}
      - crash: before_commit
      - in: {orders: [{id: 1, day: 2026-02-03}, {id: 3, day: 2026-02-04}]}
      - expect:
          months: [{month: 2026-01-01, earliest: 2026-03-01, days: 1, rate: 2}, {month: 2026-02-01, earliest: null, rate: 4}]
          weeks: [{window_start: "2026-01-26T05:00:00Z", opened: 2026-01-30, latest: 2026-03-01, days: [2026-01-30, 2026-01-31]}]
          failed: [{row: {id: 3, day: 2026-02-04, due: null}}]
