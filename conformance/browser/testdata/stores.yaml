# Has charts that can be narrowed, compared and stacked. They come last, so that a test can add one.
pipeline: stores
sources:
  orders:
    topic: orders
    schema: { city: string|null, store: int64, total: int64, at: timestamp }
    event_time: { field: at, out_of_order: 0s, idle: never }
operators:
  hourly:
    from: orders
    aggregate:
      { by: [city, store], window: { tumbling: 1h, lateness: 0s }, compute: { v: sum(total) }, emit: on_change }
  totals:
    from: orders
    aggregate: { by: [store], compute: { ever: sum(total), cities: approx_count_distinct(city) } }
sinks:
  hours: { from: hourly, topic: hours }
  by-store: { from: totals, topic: by-store }
  events: { from: orders, topic: events }
charts:
  sum: { from: hours, show: number, compute: { v: sum(v) }, warn: { above: 100 }, critical: { below: 0 } }
  ever: { from: totals, show: number, compute: { ever: sum(ever), cities: max(cities) } }
  windows: { sql: SELECT sum(v) AS v FROM hours, show: number, last: 2h, compare: true }
  newest: { from: hours, show: number, window: 1h, compute: { v: sum(v) }, compare: true }
  events: { from: events, show: number, compute: { v: sum(total) }, last: 24h, compare: true }
  stack: { from: hours, show: stacked, by: city, compute: { v: sum(v) } }
  cities: { from: hours, show: bar, by: city, compute: { v: sum(v) } }
  weeks: { from: hours, show: line, window: 1w, compute: { v: sum(v) } }
  halves: { from: hours, show: number, window: 30m, compute: { v: sum(v) } }
  joined:
    show: bar
    sql: SELECT "by-store".store, sum(hours.v) AS v FROM hours JOIN "by-store" USING (store) GROUP BY 1 ORDER BY 1
  days:
    show: stacked
    sql: SELECT date_trunc('day', at) AS day, store, sum(total) AS v FROM events GROUP BY 1, 2
