# Verbs that change and divide rows, one behind the other.
pipeline: rows
sources:
  sales:
    topic: sales
    schema: {item: string, price: int64, qty: int64, at: timestamp}
    record: {shop: key, trace: headers.trace}
    event_time: {field: at, out_of_order: 0s, idle: never}
operators:
  priced:  {from: sales, set: {amount: price * qty, price: price / 100}}
  slim:    {from: priced, drop: [qty, trace]}
  named:   {from: slim, rename: {at: sold_at}}
  by_size: {from: named, split: {large: amount >= 1000, cheap: price < 1}}
  days:    {from: [by_size.large, by_size.rest], aggregate: {by: shop, window: {tumbling: 1d, lateness: 0s}, compute: {amount: sum(amount)}}}
sinks:
  traced: {from: priced, topic: {name: traced, headers: {trace: trace}}, key: shop}
  cheap:  {from: by_size.cheap, topic: cheap}
  days:   {from: days, topic: days}
tests:
  - name: rows are divided by the first condition that is true
    steps:
      - in:
          sales:
            - {shop: a, trace: x, item: pen, price: 50, qty: 2, at: 2026-01-01}
            - {shop: a, item: pen, price: 50, qty: 40}    # large and cheap
            - {shop: a, item: book, price: 900, qty: 1}   # neither
            - {shop: b, item: desk, price: 9000, qty: 1}
      - crash: before_commit
      - expect:
          traced: [{shop: a, trace: x, price: 0.5, qty: 2, amount: 100}, {amount: 2000}, {amount: 900}, {amount: 9000}]
          cheap: [{shop: a, item: pen, price: 0.5, amount: 100, sold_at: 2026-01-01}]
      - advance: {sales: "2026-01-02T00:00:00Z"}
      - expect: {days: [{shop: a, amount: 2900}, {shop: b, amount: 9000}]}
