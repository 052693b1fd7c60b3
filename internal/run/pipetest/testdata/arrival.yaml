# An operator that says exact and is not: `numbered` counts the rows in the order in which
# they arrive.
pipeline: arrival
sources:
  rows: {topic: rows, schema: {a: string, at: timestamp}, event_time: {field: at, out_of_order: 0s, idle: never}}
operators:
  batches: {from: rows, numbered: {of: batches}}
  arrivals: {from: rows, numbered: {of: rows}}
  numbers: {from: rows, map: {number: int(a)}, on_error: fail}
sinks:
  numbers: {from: numbers, topic: numbers}
  batches: {from: batches, topic: batches}
  arrivals: {from: arrivals, topic: arrivals}
tests:
  - name: hangs on batches
    steps:
      - in: {rows: [{a: 1, at: 2026-01-01}, {a: 2, at: 2026-01-02}]}
      - expect: {batches: [{a: 1, n: 1}, {a: 2, n: 1}]}
  - name: hangs on the order of arrival
    steps:
      - in: {rows: [{a: 1, at: 2026-01-01}, {a: 2, at: 2026-01-02}, {a: 3, at: 2026-01-03}]}
      - expect: {arrivals: [{a: 1, n: 1}, {a: 2, n: 2}, {a: 3, n: 3}]}
  - name: stops the pipeline
    steps:
      - in: {rows: [{a: 1, at: 2026-01-01}, {a: one, at: 2026-01-01}]}
      - expect: {numbers: [{number: 1}]}
