# A made-up shop that never closes. Run it, open the console at the link that it
# prints, and stop it with Ctrl-C.
pipeline: demo
description: Revenue and best sellers of a made-up shop.

options:
  epoch_min: 200ms # open windows are written at each commit, so five times a second

sources:
  orders:
    generate:
      rate: 200 # rows per second; without `rows` the source never ends
      splits: 2
      fields:
        - {name: id, kind: sequence}
        - {name: city, kind: choice, values: [Berlin, Lagos, Lima, Osaka], skew: 0.7}
        - {name: product, kind: choice, values: [coffee, boots, lamp, guitar, tent, kettle], skew: 0.5}
        - {name: status, kind: choice, values: [paid, refunded], skew: 3}
        - {name: price, kind: decimal, min: 2, max: 90}
        # Text from a form: now and then it is not a number.
        - {name: quantity, kind: choice, values: ["1", "2", "3", "4", "a few"], skew: 4}
        # Up to a second out of order; one order in 300 comes a minute late.
        - {name: at, kind: time, start: "2026-01-01T00:00:00Z", step: 5ms, jitter: 1s, late: 0.0033, late_by: 1m}
    event_time: {field: at, out_of_order: 1s, idle: never}

operators:
  priced:
    from: orders
    set:
      total: price * int(quantity) # fails on "a few": the row goes to `errors`
  by_status:
    from: priced
    split:
      paid: status == "paid"
      refunded: status == "refunded"
  per_city:
    from: by_status.paid
    aggregate:
      by: [city]
      window: {tumbling: 2s, lateness: 0s}
      compute: {revenue: sum(total), orders: count()}
      emit: on_change # also while a window is open
  per_product:
    from: by_status.paid
    aggregate:
      by: [product]
      window: {tumbling: 5s, lateness: 0s}
      compute: {revenue: sum(total)}
  best_seller:
    from: per_product
    top: {rows: 1, order: revenue desc, window: {tumbling: 5s}}

sinks:
  revenue:  {from: per_city, topic: demo-revenue}
  best:     {from: best_seller, topic: demo-best-sellers}
  terminal: {from: best_seller, stdout: {}}
  refunds:  {from: by_status.refunded, topic: demo-refunds, key: id}
  late:     {from: [per_city.late, per_product.late], topic: demo-late}
  errors:   {from: errors, topic: demo-errors}

# The console's Dashboard tab shows these. Each is a query of a sink's topic.
# Click a bar there, or choose a city, to narrow them all.
charts:
  revenue: {title: Revenue, from: per_city, show: number, unit: $, compute: {revenue: sum(revenue)}}
  orders:
    title: Orders in ten seconds
    from: per_city
    show: number
    window: 10s
    compute: {orders: sum(orders)}
    compare: true # with the ten seconds before
  average:
    title: Average order
    from: per_city
    show: number
    unit: $
    compute: {average: sum(revenue) / sum(orders)}
    warn: {below: 60}
    critical: {below: 40}
  refunds: {title: Refunded, from: refunds, show: number, unit: $, compute: {refunded: sum(total)}}
  pace:
    title: Revenue every two seconds
    from: per_city
    show: line
    y: revenue
    by: [city]
    unit: $
    limit: 240 # the newest rows; for data that follows the clock, write last: 2m
  cities:
    title: Revenue by city
    sql: SELECT city, sum(revenue) AS revenue FROM per_city GROUP BY city ORDER BY revenue DESC
    show: bar
    unit: $
  traffic:
    title: Orders every two seconds
    from: per_city
    show: stacked
    y: orders
    by: [city]
    limit: 160
  best:
    title: Best seller every five seconds
    from: best_seller
    show: table
    by: [product]
    y: revenue
    unit: $
    limit: 5
