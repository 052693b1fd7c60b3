pipeline: numerickeys
sources:
  whole: {topic: whole, schema: {x: int64, w: string}, table: {key: x}}
  cents: {topic: cents, schema: {x: decimal(2), c: string}, table: {key: x}}
  fine: {topic: fine, schema: {x: decimal(4), f: string}, table: {key: x}}
  floats: {topic: floats, schema: {x: float64, d: string}, table: {key: x}}
  sizes: {topic: sizes, schema: {x: int64, name: string}, table: {key: x}, event_time: {idle: 1s}}
  sales: {topic: sales, schema: {x: decimal(2), at: timestamp(s)}, event_time: {field: at, out_of_order: 0s}}
operators:
  scales: {from: {left: cents, right: fine}, join: {on: x, keep: left}}
  printed: {from: {left: fine, right: floats}, join: {on: x, keep: right}}
  full: {from: {left: whole, right: cents}, join: {on: x, keep: full}}
  large: {from: {left: floats, right: whole}, join: {on: x, keep: matched}}
  sized: {from: {left: sizes, right: sales}, join: {on: x, keep: right, where: x > 2.5}}
sinks:
  scales: {from: scales, topic: scales}
  printed: {from: printed, topic: printed}
  full: {from: full, topic: full}
  failed: {from: full.errors, topic: failed}
  large: {from: large, topic: large}
  sized: {from: sized, topic: sized}
tests:
  - name: numbers match by value, and none is rounded
    steps:
      - in:
          cents: [{x: 0.10, c: a}, {x: 3, c: b}]
          fine: [{x: 0.1, f: a}, {x: 3.0001, f: b}]
          floats: [{x: 0.1, d: a}, {x: 3.00011, d: b}]
          whole: [{x: 3, w: a}, {x: 0, w: b}]
      - expect:
          scales: [{x: 0.10, f: a}, {x: 3, f: null}]
          printed: [{x: 0.1, f: a}, {x: 3.00011, f: null}]
          full: [{x: 0, w: b, c: null}, {x: 0.10, w: null, c: a}, {x: 3, w: a, c: b}]
          large: []
      - in: {fine: [{x: 0.1, change: delete}]}
      - expect: {scales: [{x: 0.10, f: null}], printed: [{x: 0.1, f: null}]}
  - name: an integer does not match the float that is nearest to it
    steps:
      - in:
          floats: [{x: 9007199254740992, d: a}, {x: 9007199254740996, d: b}]
          whole: [{x: 9007199254740993, w: a}, {x: 9007199254740996, w: b}]
      - expect:
          large: [{d: b}]
          printed: [{d: a}, {d: b}]
          full: [{w: a}, {w: b}]
  - name: a full join fails a row that its type cannot hold
    steps:
      - in: {whole: [{x: 10000000000000000, w: a}]}
      - expect: {full: [], failed: [{node: full.left_keys}]}
  - name: a stream keeps its value
    steps:
      - in: {sizes: [{x: 2, name: small}, {x: 3, name: large}]}
      - in: {sales: [{x: 2, at: 1767225600}, {x: 3, at: 1767225601}, {x: 3.25, at: 1767225602}]}
      - advance: {sales: "2026-01-02T00:00:00Z"}
      - expect: {sized: [{x: 2, name: null}, {x: 3, name: large}, {x: 3.25, name: null}]}
