pipeline: misdated
sources:
  orders:
    topic: orders
    schema: { total: int64, at: timestamp }
    event_time: at
operators:
  hourly: { from: orders, aggregate: { window: { tumbling: 1h }, compute: { revenue: sum(total) } } }
  moving:
    { from: orders, aggregate: { window: { hopping: { size: 24h, slide: 6h } }, compute: { revenue: sum(total) } } }
sinks:
  hours: { from: hourly, topic: hours }
  moving: { from: moving, topic: moving }
charts:
  day: { from: hours, show: number, compute: { revenue: sum(revenue) }, last: 24h }
  ever: { from: hours, show: number, compute: { revenue: sum(revenue) } }
  newest: { from: hours, show: number, y: revenue }
  change: { from: hours, show: number, y: revenue, compare: true }
  hopping: { from: moving, show: number, compute: { revenue: max(revenue) }, time: window_end, last: 24h }
  trend: { from: hours, show: line, y: revenue, last: 24h }
  history: { from: hours, show: line, y: revenue }
  rows: { from: hours, show: table, y: [revenue], limit: 2 }
