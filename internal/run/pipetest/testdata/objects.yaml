# Objects are given as objects, or by the names of their columns.
pipeline: objects
sources: {sales: {topic: sales, schema: {id: int64, customer: {id: int64, home: {city: string|null}}, price: decimal(2)}}}
sinks: {out: {from: sales, topic: out}}
tests:
  - name: objects and their columns
    steps:
      - in: {sales: [{id: 1, customer: {id: 7, home: {city: Ulm}}, price: 12.30}, {id: 2, customer.id: 8}]}
      - expect: {out: [{id: 2, customer: {id: 8, home: {city: null}}}, {customer.home.city: Ulm, price: 12.3}]}
  - name: fails
    steps:
      - in: {sales: [{id: 1, customer: {id: 7}, price: 5}]}
      - expect: {out: [{id: 1, customer: {id: 8}, price: 4.99}]}
