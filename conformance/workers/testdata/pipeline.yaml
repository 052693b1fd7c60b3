# State of every kind, up to three hops deep. The test fills in the variables. A rolling update changes only
# `copies`, so every other output is the same whenever the update takes effect.
pipeline: $NAME
options: {state_partitions: 6, workers: $WORKERS, epoch_min: 100ms} # more commits would only busy the brokers
sources:
  readings:
    topic: readings
    schema: {id: int64, lane: int64, sensor: string, at: timestamp, value: int64}
    event_time: {field: at, out_of_order: 5s, idle: never}
  places:
    topic: places
    schema: {id: string, number: int64, at: timestamp}
    event_time: {field: at, out_of_order: 0s, idle: 1s}
    table: {key: id, history: true}
  owners:
    topic: owners
    schema: {id: string, owner: string}
    table: {key: id}
operators:
  copies: {from: readings, map: {id: id, lane: lane, version: $VERSION}}
  lanes: {from: readings, aggregate: {by: [lane], compute: {n: count(), total: sum(id)}}}
  high: {from: readings, filter: value >= 85}
  low: {from: readings, filter: value < 15}

  once: {from: readings, dedup: {by: [sensor, at], within: 10s}}
  visits: {from: once, aggregate: {by: [sensor], window: {session: 10s}, compute: {n: count(), last: last(value)}}}
  lengths: {from: visits, aggregate: {by: [n], window: {tumbling: 1m}, compute: {visits: count()}}}
  pairs: {from: {left: high, right: low}, join: {on: {left: sensor, right: sensor}, within: 30s, keep: left, prefix: low_}}
  placed: {from: {left: low, right: places}, join: {on: {left: sensor, right: id}, keep: left, prefix: place_}}

  latest: {from: high, table: {key: sensor, delete: value == 99}}
  owned: {from: {left: latest, right: owners}, join: {on: {left: sensor, right: id}, keep: left}}
  estates: {from: owned, aggregate: {by: [owner], compute: {n: count(), total: sum(value), highest: max(value)}}}
sinks:
  copies: {from: copies, topic: $NAME-copies, key: lane}
  lanes: {from: lanes, topic: $NAME-lanes}
  visits: {from: visits, topic: $NAME-visits}
  lengths: {from: lengths, topic: $NAME-lengths}
  pairs: {from: pairs, topic: $NAME-pairs}
  placed: {from: placed, topic: $NAME-placed}
  owned: {from: owned, topic: $NAME-owned}
  estates: {from: estates, topic: $NAME-estates}
