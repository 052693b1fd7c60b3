# Prices that jump, and their moving average per ad, which does not.
pipeline: smooth_prices

sources:
  prices:
    generate:
      rows: 200
      fields:
        - {name: ad, kind: choice, values: [boots, lamps]}
        - {name: price, kind: int, min: 100, max: 900}
        - {name: at, kind: time, start: "2026-01-01T00:00:00Z", step: 1s}
    event_time: {field: at, out_of_order: 1m}

operators:
  jumped:
    from: prices
    jumps: {by: ad, factor: 6, lateness: 0s, expire: 1d}
  smooth:
    from: prices
    ewma: {of: price, by: [ad], alpha: 0.2}

sinks:
  table: {from: smooth, stdout: {}}
  alerts: {from: jumped, stdout: "jump ", format: json}

tests:
  - name: each ad has an average of its own
    steps:
      - in:
          prices:
            - {ad: boots, price: 100, at: "2026-01-01T12:00:00Z"}
            - {ad: lamps, price: 500, at: "2026-01-01T12:00:01Z"}
            - {ad: boots, price: 200, at: "2026-01-01T12:00:02Z"}
      - expect: {table: [{ad: boots, ewma: 100}, {ad: boots, ewma: 120}, {ad: lamps, ewma: 500}]}
  - name: jumps follow event time, not the order of arrival
    steps:
      - in:
          prices:
            - {ad: boots, price: 700, at: "2026-01-01T12:00:05Z"}
            - {ad: boots, price: 100, at: "2026-01-01T12:00:00Z"}
      - advance: {prices: "2026-01-01T12:02:00Z"}
      - expect: {alerts: [{ad: boots, before: 100, after: 700}]}
