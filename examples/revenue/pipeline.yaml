# What each shop takes per day, less refunds, to the cent.
pipeline: revenue
description: Sales less refunds per shop and local day.
zone: Europe/Berlin             # of the times in the file, and of the days

sources:
  orders:
    file: orders.csv
    format: {csv: {decimal: "."}}
    schema: {order: int64, shop: string, kind: string, amount: decimal(2), time: timestamp}
    event_time: {field: time, out_of_order: 1h}

operators:
  per_day:
    from: orders
    aggregate:
      by: [shop]
      window: {tumbling: 1d, lateness: 0s}
      compute:
        sold: sum(amount) where kind == "sale"
        refunded: sum(amount) where kind == "refund"
  revenue:
    from: per_day
    map:
      day: format_time(window_start, "2006-01-02")
      shop: shop
      sold: sold ?? 0
      refunded: refunded ?? 0
      revenue: (sold ?? 0) - (refunded ?? 0)

sinks:
  topic:  {from: revenue, topic: revenue, key: shop, format: json}
  table:  {from: revenue, stdout: {}}
  late:   {from: per_day.late, topic: revenue-late, format: json}
  errors: {from: errors, topic: revenue-errors, format: json}

charts:
  total: {title: Revenue, from: revenue, show: number, compute: {revenue: sum(revenue)}, unit: €}
  shops: {title: Revenue by shop, from: revenue, show: bar, by: [shop], compute: {revenue: sum(revenue)}, unit: €}
  days:  {title: Latest days, from: revenue, show: table, order: [day desc, shop]}

tests:
  - name: a refund counts on the day on which it is paid
    steps:
      - in:
          orders:
            - {shop: Berlin, kind: sale, amount: 49.90, time: "2026-03-28 23:30"}
            - {shop: Berlin, kind: refund, amount: 9.95, time: "2026-03-29 00:30"}
      - advance: {orders: "2026-03-30 01:00"}
      - expect:
          table:
            - {day: "2026-03-28", sold: 49.90, refunded: 0, revenue: 49.90}
            - {day: "2026-03-29", sold: 0, refunded: 9.95, revenue: -9.95}
