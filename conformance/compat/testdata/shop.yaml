# The manual's queries read these sinks. Some rows of the input are dated 2099, as by a wrong clock.
pipeline: shop
sources:
  orders:
    file: orders.jsonl
    schema: {shop: string, amount: decimal(2), at: timestamp}
    event_time: {field: at, out_of_order: 10s, max_ahead: unlimited}
operators:
  sold: {from: orders, filter: shop != "none"} # the last row only closes the windows
  hourly:
    from: sold
    aggregate:
      by: [shop]
      window: {tumbling: 1h, lateness: 0s}
      compute: {orders: count(), revenue: sum(amount)}
  minutely:
    from: sold
    aggregate:
      window: {tumbling: 1m, lateness: 0s}
      compute: {orders: count()}
  daily:
    from: sold
    aggregate:
      window: {tumbling: 1d, lateness: 0s}
      compute: {orders: count()}
  total:
    from: sold
    aggregate:
      compute: {orders: count(), revenue: sum(amount)}
sinks:
  out: {from: hourly, topic: hours}
  minutes: {from: minutely, topic: minutes}
  days: {from: daily, topic: days}
  all: {from: total, topic: all}
  late: {from: [hourly.late, daily.late], topic: late}
