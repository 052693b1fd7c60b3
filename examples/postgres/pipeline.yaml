# Live revenue per country, from PostgreSQL to PostgreSQL.
pipeline: live-revenue

sources:
  orders:
    postgres: {url: "${PG_URL:postgres://localhost/shop}", table: orders}
    schema: {id: int64, country: string, status: string, total: decimal(2)}
    table: {key: id}

operators:
  paid: {from: orders, filter: status == "paid"}
  per_country:
    from: paid
    aggregate:
      by: [country]
      compute: {orders: count(), revenue: sum(total)}

sinks:
  revenue:
    from: per_country
    postgres: {url: "${PG_URL:postgres://localhost/shop}", table: revenue, create: true}

tests:
  - name: a refund leaves the revenue, and so does a deleted order
    steps:
      - in:
          orders:
            - {id: 1, country: DE, status: paid, total: 49.90}
            - {id: 2, country: DE, status: paid, total: 10.00}
            - {id: 3, country: FR, status: paid, total: 25.50}
      - expect: {revenue: [{country: DE, orders: 2, revenue: 59.90}, {country: FR, orders: 1, revenue: 25.50}]}
      - in: {orders: [{id: 2, country: DE, status: refunded, total: 10.00}, {id: 3, change: delete}]}
      - expect: {revenue: [{country: DE, orders: 1, revenue: 49.90}, {country: FR, change: delete}]}
