pipeline: formulas
sources:
  trades:
    topic: trades
    schema: {sym: string, at: timestamp, price: decimal(2), qty: int64}
    event_time: {field: at, out_of_order: 0s, on_silence: wait}
  orders:
    topic: orders
    record: {id: int(key)}
    schema: {city: string, total: int64, items: int64}
    table: {key: id}
operators:
  daily:
    from: trades
    aggregate:
      by: {day: 'truncate(at, "1d")', sym: upper(sym)}
      compute: {vwap: sum(price * qty) / sum(qty), large: (count() where qty > 1) / count(), label: sym + string(count())}
  hourly:
    from: trades
    aggregate:
      by: [sym, odd: qty % 2 == 1]
      window: {tumbling: 1h}
      fill: {with: previous, for: 1h}
      compute: {mean: 'round(avg(qty), 1)', hour: hour(window_start), least: 'max(count(), 1)', opening: first(collect(qty))}
  early: {from: trades, aggregate: {window: {session: 1h}, emit: on_change, compute: {spread: max(price) - min(price)}}}
  moves:
    from: trades
    aggregate:
      by: {share: upper(sym)}
      window: {last: unlimited, next: 1m}
      expire: 1h
      compute: {was: 'previous({sym: sym, qty: qty})', move: price - previous(price), volume: sum(qty), pause: 'unix(next(at), "s") - unix(at, "s")'}
  first: {from: trades, dedup: {by: {share: upper(sym)}, within: 1d}}
  largest: {from: trades, top: {rows: 1, by: {share: upper(sym)}, order: qty desc}}
  cities: {from: orders, aggregate: {by: {city: lower(city), bucket: 'idiv(100, total)'}, compute: {per_item: sum(total) / sum(items)}}}
sinks:
  daily: {from: daily, topic: daily}
  hourly: {from: hourly, topic: hourly}
  early: {from: early, topic: early}
  moves: {from: moves, topic: moves}
  first: {from: first, topic: first}
  largest: {from: largest, topic: largest}
  cities: {from: cities, topic: cities}
  failed: {from: cities.errors, topic: failed}
tests:
  - name: expressions in keys and around aggregates of a stream
    steps:
      - in:
          trades:
            - {sym: a, at: 2026-01-01T01:00:00Z, price: 1.00, qty: 1}
            - {sym: a, at: 2026-01-01T01:00:10Z, price: 2.00, qty: 3}
      - expect:
          daily: [{day: 2026-01-01T00:00:00Z, sym: A, vwap: 1.75, large: 0.5, label: A2}]
          early: [{spread: 1.00, final: false}]
      - crash: before_commit
      - in: {trades: [{sym: A, at: 2026-01-01T02:00:10Z, price: 5.00, qty: 4}]}
      - advance: {trades: 2026-01-01T03:00:00Z}
      - expect:
          daily: [{sym: A, vwap: 3.375, label: A3}]
          hourly:
            - {sym: a, odd: true, hour: 1, mean: 2, least: 2, opening: 1}
            - {sym: a, odd: true, hour: 2, mean: 2, least: 1, opening: 1}
            - {sym: A, odd: false, hour: 2, mean: 4, least: 1, opening: 4}
          moves: [{move: null, volume: 1, pause: 10}, {was: {sym: a, qty: 1}, move: 1.00, volume: 4, pause: null}, {move: null, volume: 4, pause: null}]
          first: [{sym: a, share: A, qty: 1}]
          largest: [{sym: A, share: A, rank: 1, qty: 4}]
  - name: a result that fails leaves the table, and comes back
    steps:
      - in: {orders: [{id: 1, city: Rome, total: 60, items: 2}, {id: 2, city: ROME, total: 90, items: 3}, {id: 3, city: Oslo, total: 0, items: 1}]}
      - expect: {cities: [{city: rome, bucket: 1, per_item: 30}], failed: [{node: cities.keys}]}
      - in: {orders: [{id: 2, city: Rome, total: 90, items: -2}, {id: 3, change: delete}]}
      - expect: {cities: [{city: rome, bucket: 1, change: delete}], failed: [{node: cities.results}]}
      - in: {orders: [{id: 2, change: delete}]}
      - expect: {cities: [{city: rome, bucket: 1, per_item: 30}], failed: []}
