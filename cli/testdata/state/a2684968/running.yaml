# Every kind of keyed state. The release was killed in the middle of its input.
pipeline: running
options: {state_partitions: 2, checkpoint: 100ms}
sources:
  clicks:
    topic: clicks
    schema: {id: int64, ad: string, user: string, price: int64|null, rate: float64, cost: decimal(2), at: timestamp(ms)}
    event_time: {field: at, out_of_order: 5s, idle: never}
  payments:
    topic: payments
    schema: {click: int64, amount: int64, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 5s, idle: never}
  users:
    topic: users
    schema: {user: string, plan: string, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 0s, idle: never}
    table: {key: user, history: true}
  ads:
    topic: ads
    schema: {ad: string, brand: string, active: bool}
    table: {key: ad}
  changes:
    topic: changes
    schema: {order: int64, user: string, status: string, total: int64}
operators:
  tumbling:
    from: clicks
    aggregate:
      by: [ad]
      window: {tumbling: 1m, lateness: 10s}
      compute:
        n: count()
        spend: sum(price)
        mean: avg(rate)
        spread: variance(rate)
        first: first(user)
        dearest: max_by(id, cost)
        users: count_distinct(user)
        about: approx_count_distinct(id)
        prices: collect(price)
        middle: median(price)
  hopping:
    from: clicks
    aggregate:
      by: [user]
      window: {hopping: {size: 5m, slide: 1m}}
      compute: {n: count(), total: sum(rate), low: min(cost), ads: count_distinct(ad), ids: collect(id), high: p90(cost)}
  cumulative:
    from: clicks
    aggregate: {by: [ad], window: {cumulative: {size: 10m, step: 2m}}, compute: {n: count(), spend: sum(cost)}}
  filled:
    from: clicks
    aggregate: {by: [user], window: {tumbling: 20s}, fill: {with: previous, for: 1m}, compute: {high: max(price)}}
  sessions:
    from: clicks
    aggregate: {by: [user], window: {session: 20s}, compute: {n: count(), ads: count_distinct(ad)}}
  early:
    from: clicks
    aggregate: {by: [ad], window: {tumbling: 10m}, emit: on_change, compute: {n: count()}}
  percentiles: # of more values than the release kept exactly
    from: clicks
    aggregate: {window: {tumbling: 1d}, compute: {low: 'percentile(price, 10)', middle: median(rate), high: p90(cost)}}
  trailing:
    from: clicks
    aggregate: {by: [ad], window: {last: 2m}, compute: {n: count(), users: count_distinct(user), middle: median(price)}}
  recent:
    from: clicks
    aggregate: {by: [user], window: {last_rows: 3}, compute: {spend: sum(cost)}}
  once: {from: clicks, dedup: {by: [ad, user], within: 1m, lateness: 10s}}
  best: {from: clicks, top: {rows: 2, by: [ad], order: rate desc, window: {tumbling: 3m}}}
  best_ever: {from: clicks, top: {rows: 2, by: [user], order: rate desc}}
  totals: {from: clicks, aggregate: {by: [user], compute: {n: count(), ads: count_distinct(ad), middle: median(price)}}}
  paid:
    from: {left: clicks, right: payments}
    join: {on: {left: id, right: click}, within: {after: 1m}, keep: left, prefix: paid_}
  planned: {from: {left: clicks, right: users}, join: {on: user, keep: left, prefix: user_}}
  active_ads: {from: ads, filter: active}
  branded: {from: {left: clicks, right: active_ads}, join: {on: ad}}
  brands: {from: ads, aggregate: {by: [brand], compute: {ads: count()}}}
  counted: {from: {left: branded, right: brands}, join: {on: brand}}
  orders: {from: changes, table: {key: order, delete: status == "gone"}}
  by_status:
    from: orders
    aggregate: {by: [status], compute: {n: count(), sum: sum(total), high: max(total), middle: median(total), users: count_distinct(user)}}
  largest: {from: orders, top: {rows: 2, by: [user], order: [total desc, order]}}
  last_order: {from: orders, table: {key: user, order: order}}
  order_plans: {from: {left: orders, right: users}, join: {on: user, keep: left}}
  rising: {from: clicks, match: {by: [user], within: 2m, steps: {low: rate < 1.3, high: rate > low.rate + 0.4}, compute: {low: low.id, high: high.id}}}
  before: {from: clicks, aggregate: {by: [ad], window: {last: unlimited}, compute: {n: count(), last_user: previous(user)}}}
  active: {from: clicks, aggregate: {by: [user], compute: {n: count()}, expire: 30s}}
  unpaid:
    from: {left: clicks, right: payments}
    join: {on: {left: id, right: click}, within: {after: 1m}, keep: unmatched}
  all_orders: {from: orders, aggregate: {compute: {n: count(), sum: sum(total)}}}
sinks:
  rising: {from: rising, topic: stream.rising}
  before: {from: before, topic: stream.before}
  unpaid: {from: unpaid, topic: stream.unpaid}
  active: {from: active, topic: table.active}
  all_orders: {from: all_orders, topic: table.all_orders}
  tumbling: {from: tumbling, topic: stream.tumbling}
  hopping: {from: hopping, topic: stream.hopping}
  cumulative: {from: cumulative, topic: stream.cumulative}
  filled: {from: filled, topic: stream.filled}
  sessions: {from: sessions, topic: stream.sessions}
  percentiles: {from: percentiles, topic: stream.percentiles}
  trailing: {from: trailing, topic: stream.trailing}
  recent: {from: recent, topic: stream.recent}
  once: {from: once, topic: stream.once}
  best: {from: best, topic: stream.best}
  paid: {from: paid, topic: stream.paid}
  planned: {from: planned, topic: stream.planned}
  branded: {from: branded, topic: stream.branded}
  counted: {from: counted, topic: stream.counted}
  early: {from: early, topic: table.early}
  best_ever: {from: best_ever, topic: table.best_ever}
  totals: {from: totals, topic: table.totals}
  orders: {from: orders, topic: table.orders}
  by_status: {from: by_status, topic: table.by_status}
  largest: {from: largest, topic: table.largest}
  last_order: {from: last_order, topic: table.last_order}
  order_plans: {from: order_plans, topic: table.order_plans}
