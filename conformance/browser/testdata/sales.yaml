# Has a chart of each kind, an empty one and one that fails. The charts come last, so that a test can add more.
pipeline: sales
zone: Asia/Tokyo
sources:
  orders:
    topic: orders
    schema: { city: string, total: decimal(2), at: timestamp }
    event_time: { field: at, out_of_order: 0s, idle: never }
operators:
  hourly:
    from: orders
    aggregate:
      by: [city]
      window: { tumbling: 1h, lateness: 0s }
      compute: { revenue: sum(total), orders: count() }
      emit: on_change
sinks:
  hours: { from: hourly, topic: hours }
charts:
  total: { from: hours, show: number, compute: { revenue: sum(revenue) }, unit: $, title: <img src=t> }
  line: { from: hours, show: line, y: revenue, by: city, unit: $ }
  bar: { from: hours, show: bar, by: city, compute: { orders: sum(orders) }, unit: <img> }
  broken: { from: hours, show: table, where: int(city) > 0 }
  recent: { from: hours, show: line, y: orders, by: city, last: 1h }
  table: { from: hours, show: table, y: [city, revenue], order: revenue desc, limit: 3 }
