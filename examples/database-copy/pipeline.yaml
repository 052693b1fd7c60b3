# A whole database, copied through its migrations.
pipeline: reports

sources:
  shop:
    postgres:
      url: ${SHOP_URL:postgres://localhost/shop}
      tables: "*"
      exclude: [tmp_*]
      exclude_columns: ["*.password_hash"]
  sales: {from: shop.orders, schema: {id: int64, customer: int64, total: decimal(2)}, table: id}

operators:
  per_customer: {from: sales, aggregate: {by: customer, compute: {revenue: sum(total)}}}

sinks:
  copy:
    from: shop
    postgres: {url: "${REPORTS_URL:postgres://localhost/reports}", tables: "shop.{table}"}
  revenue: {from: per_customer, stdout: {}}

tests:
  - name: a customer's orders add up
    steps:
      - in: {sales: [{id: 1, customer: 1, total: 49.90}, {id: 2, customer: 1, total: 10.00}]}
      - expect: {revenue: [{customer: 1, revenue: 59.90}]}
