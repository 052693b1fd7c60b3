# Rows of one key are spread over partitions, and the newest one counts all the same.
pipeline: latest
sources:
  readings: {topic: readings, schema: {device: string, status: string, at: timestamp}, event_time: {field: at, out_of_order: 1m, idle: never}}
  plain: {topic: plain, schema: {device: string, n: int64}}
operators:
  devices: {from: readings, table: {key: device, delete: status == "gone"}}
  latest: {from: plain, table: {key: device}}
sinks:
  devices: {from: devices, topic: devices}
  latest: {from: latest, topic: latest}
tests:
  - name: the newest record counts, whenever it comes
    steps:
      - in: {readings: [{device: a, status: on, at: 2026-01-01 10:00}, {device: b, status: on, at: 2026-01-01 10:01}, {device: a, status: off, at: 2026-01-01 09:59:30}]}
      - expect: {devices: [{device: a, status: on}, {device: b, status: on}]}
      - crash: before_commit
      - in: {readings: [{device: b, status: gone, at: 2026-01-01 10:02}, {device: a, status: on, at: 2026-01-01 10:02}]}
      - crash: after_commit
      - in: {readings: [{device: a, status: off, at: 2026-01-01 10:02}]}
      - expect: {devices: [{device: b, change: delete}, {device: a, status: off}]}
  - name: the last record counts without times
    steps:
      - in: {plain: [{device: a, n: 1}, {device: b, n: 2}, {device: a, n: 3}, {device: c, n: 4}, {device: a, n: 5}]}
      - in: {plain: [{device: b, n: 6}, {device: b, n: 7}]}
      - expect: {latest: [{device: a, n: 5}, {device: b, n: 7}, {device: c, n: 4}]}
