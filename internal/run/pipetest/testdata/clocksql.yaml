# A bound by the clock in SQL, with a join and groups. The week has the hour that summer time skips.
pipeline: clocksql
zone: Europe/Berlin
sources:
  orders: {topic: orders, schema: {customer: int64, total: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s, idle: 1m}}
  customers: {topic: customers, schema: {id: int64, city: string}, table: {key: id}}
operators:
  week:
    sql: |
      SELECT c.city, sum(o.total) AS total FROM orders o JOIN customers c ON c.id = o.customer
      WHERE o.at > now() - INTERVAL '7 days' GROUP BY c.city
  today:
    sql: |
      SELECT c.id, count(o.total) AS n FROM customers c LEFT JOIN orders o ON c.id = o.customer AND o.at::date = current_date GROUP BY c.id
  dormant:
    sql: |
      SELECT id FROM customers c WHERE NOT EXISTS (SELECT 1 FROM orders WHERE customer = c.id AND now() - at < INTERVAL '2 days')
  silent:
    sql: |
      SELECT customer FROM orders GROUP BY customer HAVING max(at) < now() - INTERVAL '48 hours'
sinks:
  week: {from: week, topic: week}
  today: {from: today, topic: today}
  dormant: {from: dormant, topic: dormant}
  silent: {from: silent, topic: silent}
tests:
  - name: orders leave without further input
    steps:
      - advance: {orders: "2026-03-26T12:00:00Z"}
      - in:
          customers: [{id: 1, city: Oslo}]
          orders:
            - {customer: 1, total: 5, at: "2026-03-26T10:00:00Z"}
            - {customer: 1, total: 5, at: "2026-03-26T10:00:00Z"}
            - {customer: 1, total: 1, at: "2026-03-20T10:00:00Z"}
            - {customer: 1, total: 100, at: "2026-03-01T10:00:00Z"}
      - expect: {week: [{city: Oslo, total: 11}], today: [{id: 1, n: 2}], dormant: [], silent: []}
      - crash: before_commit
      - advance: {orders: "2026-04-02T08:59:59Z"}
      - expect: {week: [{city: Oslo, total: 10}], today: [{id: 1, n: 0}], dormant: [{change: set, id: 1}], silent: [{change: set, customer: 1}]}
      - advance: {orders: "2026-04-02T09:00:00Z"}
      - expect: {week: [{change: delete, city: Oslo}], today: [], dormant: [], silent: []}
