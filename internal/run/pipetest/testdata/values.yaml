# Lists, maps and objects pass through state, the exchange and a crash like any other value.
pipeline: values
sources:
  sales:
    topic: sales
    event_time: {field: at, out_of_order: 0s, on_silence: wait}
    schema:
      at: timestamp
      shop: string
      customer: {id: int64, city: string|null}
      labels: {"*": string}
      stock: {"*": {price: decimal(2), extra: json|null}}
      line: string
  lines: {topic: lines, schema: {id: int64, order: int64, sku: string, qty: int64}, table: {key: id}}
  strict: {topic: strict, schema: {m: {"*": int64}}}
  loose: {topic: loose, schema: {m: {"*": int64|null}}}
operators:
  shaped:
    from: sales
    map:
      who: 'merge(without(customer, "city"), {env: labels.env ?? "dev"})'
      labels: 'merge({tier: "none"}, labels)'
      prices: 'to_map(map(entries(stock), {{key: .key, value: .value.price}}))'
  words: {from: sales, unnest: {list: 'filter(split(line, " "), # != "")', as: word, index: i, keep_empty: true}}
  pairs: {from: sales, unnest: {list: labels, as: label}}
  minute:
    from: sales
    aggregate:
      by: [shop]
      window: {tumbling: 1m}
      fill: {with: "null", for: 1m}
      compute:
        who: last(customer)
        city: first(customer).city
        stock: last(stock)
        all: collect(customer)
        labels: collect_distinct(labels)
        cities: 'to_map(collect({key: string(customer.id), value: customer.city}))'
  latest: {from: sales, table: {key: shop}}
  orders:
    from: lines
    aggregate:
      by: [order]
      compute: {lines: 'collect({sku: sku, qty: qty})', skus: collect_distinct(sku), most: 'max_by({sku: sku, id: id}, qty)'}
sinks:
  merged: {from: [strict, loose], topic: merged}
  shaped: {from: shaped, topic: shaped}
  words: {from: words, topic: words}
  pairs: {from: pairs, topic: pairs}
  minute: {from: minute, topic: minute}
  latest: {from: latest, topic: latest}
  orders: {from: orders, topic: orders}
tests:
  - name: maps and objects in a stream
    steps:
      - in:
          sales:
            - {at: "2026-01-01T12:00:00Z", shop: a, customer: {id: 1, city: Oslo}, labels: {tier: gold, env: prod}, line: to be,
               stock: {x: {price: 1.50, extra: 7}}}
      - expect:
          shaped: [{who: {id: 1, env: prod}, labels: {env: prod, tier: gold}, prices: {x: 1.50}}]
          words: [{word: to, i: 0, line: to be}, {word: be, i: 1}]
          pairs: [{label: {key: env, value: prod}}, {label: {key: tier, value: gold}}]
      - crash: before_commit
      - in: {sales: [{at: "2026-01-01T12:00:10Z", shop: a, customer: {id: 2}, labels: {}, line: ""}]}
      - expect:
          shaped: [{who: {id: 2, env: dev}, labels: {tier: none}, prices: null}]
          words: [{word: null, i: null}]
          pairs: []
          latest: [{shop: a, labels: {}, stock: null}]
      - advance: {sales: "2026-01-01T12:10:00Z"}
      - expect:
          minute:
            - who: {id: 2, city: null}
              city: Oslo
              stock: {x: {price: 1.50, extra: 7}}
              all: [{id: 1, city: Oslo}, {id: 2, city: null}]
              labels: [{}, {env: prod, tier: gold}]
              cities: {"1": Oslo, "2": null}
            - {window_start: "2026-01-01T12:01:00Z", who: {id: null, city: null}, stock: null, all: null}
  - name: maps merge as their values do
    steps:
      - in: {strict: [{m: {a: 1}}], loose: [{m: {b: null}}]}
      - expect: {merged: [{m: {a: 1}}, {m: {b: null}}]}
  - name: an order with its lines
    steps:
      - in: {lines: [{id: 1, order: 7, sku: b, qty: 1}, {id: 2, order: 7, sku: a, qty: 5}, {id: 3, order: 7, sku: b, qty: 1}]}
      - expect: {orders: [{order: 7, lines: [{sku: a, qty: 5}, {sku: b, qty: 1}, {sku: b, qty: 1}], skus: [a, b], most: {sku: a, id: 2}}]}
      - crash: before_commit
      - in: {lines: [{id: 2, order: 8, sku: a, qty: 5}]}
      - expect:
          orders:
            - {order: 7, lines: [{sku: b, qty: 1}, {sku: b, qty: 1}], skus: [b], most: {sku: b, id: 1}}
            - {order: 8, lines: [{sku: a, qty: 5}]}
      - in: {lines: [{id: 2, order: 7, sku: c, qty: 2}]}
      - expect: {orders: [{order: 8, change: delete}, {order: 7, skus: [b, c]}]}
