# Never ends, and has failed rows, late rows and text that looks like markup.
pipeline: shop
description: Revenue per city, in <b>euros</b>.

sources:
  orders:
    generate:
      rate: 25
      fields:
        - { name: city, kind: choice, values: [Berlin, Lagos, Lima, "<img src=x onerror=alert(1)>"], skew: 0.7 }
        - { name: price, kind: decimal, min: 2, max: 90 }
        - { name: quantity, kind: choice, values: ["1", "2", "<img src=y>"], skew: 2 }
        - { name: at, kind: time, start: "2026-01-01T09:00:00Z", step: 4s, late: 0.05, late_by: 10m }
    event_time: { field: at, out_of_order: 1s, idle: never }

operators:
  priced:
    from: orders
    set:
      total: price * int(quantity)
      receipt: 9007199254740993
  per_city:
    from: priced
    aggregate:
      by: [city]
      window: { tumbling: 2m, lateness: 0s }
      compute: { revenue: sum(total), orders: count() }
  totals:
    from: priced
    aggregate:
      by: [city]
      compute: { orders: count() }

sinks:
  revenue: { from: per_city, topic: revenue, key: city }
  totals: { from: totals, topic: totals }
  late: { from: per_city.late, topic: late }
  errors: { from: errors, topic: errors }
