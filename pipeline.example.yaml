# What each ad earns per minute, from clicks that come out of order and sometimes
# too late. Run it with
#
#     go run ./cmd/millrace run pipeline.example.yaml
#
# The clicks are made up, always the same ones: ten minutes of them, five seconds
# long. Results go to a topic, exactly once, and to the terminal.
# Add --keep-open to look around in the console afterwards.
pipeline: ad_metrics
description: What each ad earns per minute.

options:
  workers: 1                    # more can share a pipeline that reads a topic: see examples/many-workers

sources:
  clicks:
    generate:
      rows: 24000
      rate: 5000                # rows per second, so that there is something to watch
      fields:
        - {name: ad, kind: choice, values: [boots, coffee, flights, guitars, lamps], skew: 0.8}
        - {name: user, kind: name, prefix: user-, count: 2000}
        - {name: kind, kind: choice, values: [view, click], skew: 1.2}
        - {name: price, kind: decimal, min: 0.02, max: 0.90, nulls: 0.01}
        # One row each 25 ms, up to 3 s out of order; one in 200 comes two minutes late.
        - {name: at, kind: time, start: "2026-01-01T12:00:03Z", step: 25ms, jitter: 3s, late: 0.005, late_by: 2m}
    event_time: {field: at, out_of_order: 3s, idle: never}

operators:
  paid:
    from: clicks
    filter: kind == "click" and price != nil
  per_ad_minute:
    from: paid
    aggregate:
      by: [ad]
      window: {tumbling: 1m, lateness: 10s}
      compute: {clicks: count(), spend: sum(price)}
  revenue:
    from: per_ad_minute
    map: {window_start: window_start, ad: ad, clicks: clicks, spend: spend}

sinks:
  minutes: {from: revenue, topic: ad-minutes, key: ad, format: json}
  table:   {from: revenue, stdout: {}}
  late:    {from: per_ad_minute.late, topic: ad-late, format: json}
  errors:  {from: errors, topic: ad-errors, format: json}

# millrace test pipeline.example.yaml
tests:
  - name: a minute closes once the clicks are 13 s past it, and what comes then is late
    steps:
      - in: {clicks: [{ad: boots, kind: click, price: 1.50, at: "2026-01-01T12:00:10Z"}]}
      - advance: {clicks: "2026-01-01T12:01:13Z"}
      - in: {clicks: [{ad: boots, kind: click, price: 0.20, at: "2026-01-01T12:00:20Z"}]}
      - expect:
          minutes: [{ad: boots, clicks: 1, spend: 1.50}]
          late: [{ad: boots, price: 0.20}]
