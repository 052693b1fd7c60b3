# Filters by localtimestamp compared instants. So they kept the wrong rows in the hour that Berlin repeats, from 00:00Z to
# 02:00Z, and when their cutoff lay in a repeated or a skipped hour. The expected rows are PostgreSQL's.
pipeline: clocklocal
zone: Europe/Berlin
sources:
  slots: {topic: slots, schema: {id: int64, at: timestamp}, table: {key: id}}
operators:
  ahead: {sql: "SELECT id FROM slots WHERE at::timestamp > localtimestamp"}
  due: {sql: "SELECT id FROM slots WHERE at::timestamp <= now()::timestamp"}
  day: {sql: "SELECT id FROM slots WHERE at::timestamp > localtimestamp - INTERVAL '1 day'"}
  hour: {sql: "SELECT id FROM slots WHERE at > localtimestamp - INTERVAL '1 hour'"}
sinks:
  hour: {from: hour, topic: hour}
  ahead: {from: ahead, topic: ahead}
  due: {from: due, topic: due}
  day: {from: day, topic: day}
tests:
  - name: the clock goes back
    steps:
      - advance: {slots: "2026-10-25T00:20:00Z"} # 02:20
      - in:
          slots:
            - {id: 1, at: "2026-10-25T00:30:00Z"} # 02:30
            - {id: 2, at: "2026-10-25T01:10:00Z"} # 02:10, the second time
      - expect: {ahead: [{id: 1}], due: [{id: 2}], day: [{id: 1}, {id: 2}]}
      - advance: {slots: "2026-10-25T00:59:00Z"} # 02:59
      - expect: {ahead: [{change: delete, id: 1}], due: [{change: set, id: 1}]}
      - crash: before_commit
      - advance: {slots: "2026-10-25T01:00:00Z"} # 02:00
      - expect: {ahead: [{change: set, id: 1}, {change: set, id: 2}], due: [{change: delete, id: 1}, {change: delete, id: 2}]}
      - advance: {slots: "2026-10-25T01:20:00Z"} # 02:20
      - expect: {ahead: [{change: delete, id: 2}], due: [{change: set, id: 2}]}
      - advance: {slots: "2026-10-26T01:20:00Z"} # 02:20 on the next day
      - expect: {ahead: [{change: delete, id: 1}], due: [{change: set, id: 1}], day: [{change: delete, id: 2}]}
  - name: the cutoff is a time that was skipped
    steps:
      - advance: {slots: "2026-03-30T00:30:00Z"} # 02:30
      - in: {slots: [{id: 1, at: "2026-03-29T01:10:00Z"}]} # 03:10 on the day before
      - expect: {ahead: [], due: [{id: 1}], day: [{id: 1}]}
      - advance: {slots: "2026-03-30T01:10:00Z"}
      - expect: {day: [{change: delete, id: 1}]}
  - name: beside a timestamptz, a repeated time is the second
    steps:
      - advance: {slots: "2026-10-25T01:30:00Z"} # 02:30, the second time
      - in: {slots: [{id: 1, at: "2026-10-25T00:10:00Z"}, {id: 2, at: "2026-10-25T01:20:00Z"}]}
      - expect: {hour: [{id: 1}, {id: 2}]}
      - advance: {slots: "2026-10-25T02:10:00Z"} # 03:10
      - expect: {hour: [{change: delete, id: 1}]}
