pipeline: fulljoin
sources:
  stock: {topic: stock, schema: {shop: string|null, sku: int64, pieces: int64}, table: {key: [shop, sku]}}
  prices: {topic: prices, schema: {cents: int64, article: int64, store: string|null}, table: {key: [article, store]}}
operators:
  both: {from: {left: stock, right: prices}, join: {on: {left: [sku, shop], right: [article, store]}, keep: full}}
  total: {from: both, aggregate: {compute: {rows: count()}}}
sinks:
  board: {from: both, topic: board}
  totals: {from: total, topic: totals}
tests:
  - name: a key has a row as long as either table has it
    steps:
      - in: {prices: [{store: a, article: 1, cents: 50}], stock: [{shop: a, sku: 2, pieces: 3}]}
      - expect:
          board: [{shop: a, sku: 1, pieces: null, cents: 50}, {shop: a, sku: 2, pieces: 3, cents: null}]
          totals: [{rows: 2}]
      - crash: before_commit
      - in: {stock: [{shop: a, sku: 1, pieces: 7}]}
      - expect: {board: [{shop: a, sku: 1, pieces: 7, cents: 50}]}
      - in: {stock: [{shop: a, sku: 1, change: delete}], prices: [{store: a, article: 1, cents: 60}]}
      - expect: {board: [{shop: a, sku: 1, pieces: null, cents: 60}]}
      - in: {prices: [{store: a, article: 1, change: delete}]}
      - expect: {board: [{shop: a, sku: 1, change: delete}], totals: [{rows: 1}]}
  - name: null is one key
    steps:
      - in: {prices: [{store: null, article: 1, cents: 50}], stock: [{shop: null, sku: 1, pieces: 3}]}
      - expect: {board: [{shop: null, sku: 1, pieces: 3, cents: 50}], totals: [{rows: 1}]}
