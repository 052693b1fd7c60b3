# shop.sql creates the same tables in PostgreSQL.
pipeline: shop
zone: Europe/Berlin
sources:
  things:
    topic: things-in
    schema:
      id: int64
      name: string|null
      ok: bool|null
      n: int64|null
      ratio: float64|null
      price: decimal(2)|null
      raw: bytes|null
      day: date|null
      at: timestamp(us)|null
      doc: json|null
      tags: [string|null]
      sizes: [int64|null]
      owner: {name: string|null, age: int64|null}
      parts: [{qty: int64, sku: string}]
  sales:
    topic: sales-in
    schema: {id: int64, city: string, amount: decimal(2), at: timestamp(ms)}
operators:
  latest: {from: things, table: {key: id}}
  by_city: {from: sales, aggregate: {by: city, compute: {orders: count(), revenue: sum(amount)}}}
sinks:
  things: {from: latest, topic: things}
  sales: {from: sales, topic: sales}
  totals: {from: by_city, topic: totals}
