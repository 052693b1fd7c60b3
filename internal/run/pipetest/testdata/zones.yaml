pipeline: local_days
zone: Europe/Berlin
sources:
  sales:
    topic: sales
    schema: {at: timestamp(s), amount: int64}
    event_time: {field: at, out_of_order: 1h, idle: never}
operators:
  timed: {from: sales, set: {hour: hour(at), month: 'truncate(at, "1mo")'}}
  per_day: {from: sales, aggregate: {window: {tumbling: 1d, lateness: 0s}, compute: {total: sum(amount)}}}
  shifts: {from: sales, aggregate: {window: {tumbling: 1d, offset: 6h, zone: Australia/Lord_Howe, lateness: 0s}, compute: {total: sum(amount)}}}
sinks:
  rows: {from: timed, topic: rows}
  days: {from: per_day, topic: days}
  shifts: {from: shifts, topic: shifts}
  late: {from: [per_day.late, shifts.late], topic: late}
tests:
  - name: a day of 23 hours, and a clock that goes back by half an hour
    steps:
      - in: {sales: [{at: "2026-03-28 23:59", amount: 1}, {at: "2026-03-29 00:00", amount: 2}, {at: "2026-03-29 23:59", amount: 4}]}
      - expect:
          rows: [{hour: 23, month: "2026-03-01"}, {hour: 0, month: "2026-03-01"}, {hour: 23, month: "2026-03-01"}]
          days: [{window_start: "2026-03-27T23:00:00Z", window_end: "2026-03-28T23:00:00Z", total: 1}]
          shifts: [{window_start: "2026-03-28T19:00:00Z", window_end: "2026-03-29T19:00:00Z", total: 3}]
      - crash: before_commit
      - in: {sales: [{at: "2026-03-30 00:00", amount: 8}, {at: "2026-04-04 12:00", amount: 64}, {at: "2026-04-05 00:00", amount: 16}, {at: "2026-04-07 00:00", amount: 32}]}
      - expect:
          days:
            - {window_start: "2026-03-28T23:00:00Z", window_end: "2026-03-29T22:00:00Z", total: 6}
            - {window_start: "2026-03-29T22:00:00Z", window_end: "2026-03-30T22:00:00Z", total: 8}
            - {window_start: "2026-04-03T22:00:00Z", window_end: "2026-04-04T22:00:00Z", total: 64}
            - {window_start: "2026-04-04T22:00:00Z", window_end: "2026-04-05T22:00:00Z", total: 16}
          shifts:
            - {window_start: "2026-03-29T19:00:00Z", window_end: "2026-03-30T19:00:00Z", total: 12}
            - {window_start: "2026-04-03T19:00:00Z", window_end: "2026-04-04T19:30:00Z", total: 64}
            - {window_start: "2026-04-04T19:30:00Z", window_end: "2026-04-05T19:30:00Z", total: 16}
