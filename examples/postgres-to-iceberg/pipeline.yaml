# A PostgreSQL table, mirrored in Iceberg.
pipeline: orders-to-iceberg

sources:
  orders:
    postgres: {url: "${PG_URL:postgres://localhost/shop}", table: orders}
    schema: {id: int64, country: string, status: string, total: decimal(2)}
    table: {key: id}

sinks:
  lake:
    from: orders
    iceberg:
      catalog: {url: "${CATALOG_URL:http://127.0.0.1:8181}"}
      table: shop.orders
      create: true
      roll: {every: 10s}

tests:
  - name: updates and deletes reach the lake
    steps:
      - in: {orders: [{id: 1, country: DE, status: open, total: 49.90}, {id: 2, country: FR, status: paid, total: 25.50}]}
      - expect: {lake: [{id: 1, status: open}, {id: 2, status: paid}]}
      - in: {orders: [{id: 1, country: DE, status: paid, total: 49.90}, {id: 2, change: delete}]}
      - expect: {lake: [{id: 1, status: paid}, {id: 2, change: delete}]}
