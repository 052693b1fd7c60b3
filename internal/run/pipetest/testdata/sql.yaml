pipeline: shop
sources:
  orders:
    topic: orders
    schema: {city: string, total: string, at: timestamp}
    event_time: {field: at, out_of_order: 0s}
operators:
  taxes:
    sql:
      keep_rows: true
      query: |
        SELECT city, count(*) * max(fee) AS fees
        FROM orders JOIN (VALUES ('lima', 2), ('oslo', 3)) v(town, fee) ON town = city
        GROUP BY city
  hourly:
    sql: |
      SELECT upper(city) AS city, sum(1 + CAST(total AS int)) FILTER (WHERE city <> '') * 2 AS revenue
      FROM tumble(orders, at, INTERVAL '1 hour')
      GROUP BY 1, window_start
sinks:
  taxes: {from: taxes, topic: taxes}
  hourly: {from: hourly, topic: hourly}
  late: {from: hourly.late, topic: late}
  failed: {from: hourly.errors, topic: failed}
tests:
  - name: constants need no input, and crashes repeat nothing
    steps:
      - crash: before_commit
      - in: {orders: [{city: lima, total: "1", at: 2026-01-01T00:00:00Z}]}
      - expect: {taxes: [{city: lima, fees: 2}]}
      - crash: after_commit
      - in: {orders: [{city: lima, total: "2"}]}
      - expect: {taxes: [{city: lima, fees: 4}]}
      - crash: between_epochs
      - advance: {orders: 2026-01-01T02:00:00Z}
      - in: {orders: [{city: oslo, total: "3", at: 2026-01-01T00:00:00Z}]}
      - expect: {taxes: [{city: oslo, fees: 3}], hourly: [{city: LIMA, revenue: 10}], late: [{city: oslo}]}
  - name: failed rows quote the query
    steps:
      - expect: {taxes: []}
      - in:
          orders:
            - {city: lima, total: many, at: 2026-01-01T00:00:00Z}
            - {city: oslo, total: "9000000000000000000"}
            - {city: rome, total: "9000000000000000000"}
            - {city: rome, total: "9000000000000000000"}
      - advance: {orders: 2026-01-01T02:00:00Z}
      - expect:
          failed:
            - cause: '"many" is not an integer (in CAST(total AS int))'
            - cause: integer overflow (in sum(1 + CAST(total AS int)) FILTER (WHERE city <> '') * 2)
            - cause: >-
                for upper(city) "ROME", window_start 2026-01-01T00:00:00Z:
                sum(1 + CAST(total AS int)) FILTER (WHERE city <> ''): the sum overflows int64
