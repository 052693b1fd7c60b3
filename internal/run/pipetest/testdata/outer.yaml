# An outer join used to take memory for every second of its bound, with or without rows: these
# few rows used up state_memory.
pipeline: outer
options: {state_memory: 16MiB}
sources:
  orders: {topic: orders, schema: {id: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
  returns: {topic: returns, schema: {id: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
operators:
  returned:
    from: {left: orders, right: returns}
    join: {on: id, within: {after: 90d}, keep: left, prefix: return_}
sinks:
  out: {from: returned, topic: out}
tests:
  - name: a few rows wait for months
    steps:
      - in: {orders: [{id: 1, at: 2026-01-01}, {id: 2, at: "2026-01-01 00:00:02"}, {id: 3, at: 2026-02-01}, {id: 4, at: 2026-03-01}]}
      - in: {returns: [{id: 3, at: 2026-03-02}]}
      - expect: {out: [{id: 3, return_at: 2026-03-02}]}
      - advance: {orders: "2026-04-01T00:00:01Z", returns: "2026-04-01T00:00:01Z"}
      - expect: {out: [{id: 1, return_at: null}]}
      - crash: between_epochs
      - advance: {orders: "2026-07-01T00:00:00Z", returns: "2026-07-01T00:00:00Z"}
      - expect: {out: [{id: 2}, {id: 4}]}
