# Decimals used to be compared with the tolerance of floats, so a test passed although a large
# sum was a cent off. And an error row's place, as --update writes it, failed the third run.
pipeline: exact
sources:
  sales: {topic: sales, schema: {n: int64, total: decimal(2), items: [{price: decimal(2), weight: float64}], at: timestamp}, event_time: at}
operators:
  counted: {from: sales, filter: 1 / n > 0}
sinks:
  out: {from: counted, topic: out}
  errors: {from: errors, topic: errors}
tests:
  - name: a decimal that is a cent off fails
    steps:
      - in: {sales: [{n: 1, total: 25000000.01}]}
      - expect: {out: [{total: 25000000.02}]}
  - name: also in a list
    steps:
      - in: {sales: [{n: 1, items: [{price: 25000000.01, weight: 1}]}]}
      - expect: {out: [{items: [{price: 25000000.02, weight: 1}]}]}
  - name: trailing zeros and the rounding of floats do not count
    steps:
      - in: {sales: [{n: 1, total: 5, items: [{price: 1.5, weight: 0.30000000000000004}]}]}
      - expect: {out: [{total: 5.00, items: [{price: 1.50, weight: 0.3}]}]}
  - name: an error row has the split and offset of the test as written
    steps:
      - in: {sales: [{n: 0, at: 2026-01-01}, {n: 1, at: 2026-01-02}, {n: 0, at: 2026-01-03}]}
      - expect: {errors: [{node: counted, split: 0, offset: 0}, {node: counted, split: 0, offset: 2}]}
  - name: a wrong offset fails
    steps:
      - in: {sales: [{n: 0}]}
      - expect: {errors: [{offset: 1}]}
