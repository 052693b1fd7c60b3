# Runs all year without an edit or a restart.
pipeline: shop
options: {state_partitions: 2, checkpoint: 2s}
sources:
  orders:
    topic: orders
    schema: {id: int64, item: int64, amount: int64, at: timestamp}
    event_time: {field: at, out_of_order: 0s, idle: never, max_ahead: unlimited} # a record is dated at the start of its day
operators:
  once: {from: orders, dedup: {by: [id], within: 2d, emit: on_arrival}}
  daily: {from: once, aggregate: {window: {tumbling: 1d}, compute: {orders: count(), revenue: sum(amount)}}}
  total: {from: once, aggregate: {by: [item], compute: {orders: count(), revenue: sum(amount)}}}
  live: {from: once, aggregate: {by: [item], window: {tumbling: 1d}, emit: on_change, compute: {revenue: sum(amount)}}}
  top: {from: live, top: {rows: 3, by: [window_start], order: [revenue desc, item]}}
  peak: {from: live, aggregate: {by: [window_start], compute: {revenue: max(revenue)}}}
sinks:
  days: {from: daily, topic: shop-days}
  items: {from: total, topic: shop-items}
  best: {from: top, topic: shop-best}
  peaks: {from: peak, topic: shop-peaks}
charts:
  days: {from: days, show: number, compute: {revenue: sum(revenue)}}
  items: {from: items, show: bar, by: item, compute: {revenue: sum(revenue)}, limit: 50}
  best: {from: best, show: bar, by: rank, compute: {revenue: sum(revenue)}}
