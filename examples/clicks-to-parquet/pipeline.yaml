# Clicks in Avro, from a topic into Parquet files with a folder for each day.
pipeline: clicks-to-parquet
description: Keeps the clicks of a topic as Parquet, partitioned by day.

sources:
  # Stands in for your application. Remove it, and the sink `producer`, to read real clicks.
  visitors:
    generate:
      rows: 100000
      fields:
        - {name: ad, kind: name, prefix: ad-, count: 50, skew: 1}
        - {name: agent, kind: choice, values: [firefox, chrome, safari, bot]}
        - {name: price, kind: decimal, min: 0.01, max: 2}
        - {name: at, kind: time, start: "2026-03-01T00:00:00Z", step: 2s}
  clicks:
    topic: clicks
    format: avro
    schema: {ad: string, agent: string, price: decimal(2), at: timestamp}

operators:
  by_people:
    from: clicks
    filter: agent != "bot"

sinks:
  producer: {from: visitors, topic: clicks, format: avro}
  lake:
    from: by_people
    directory:
      path: lake
      partition_by: {day: 'format_time(at, "2006-01-02")'}
      roll: {every: 2s} # minutes make larger files
    format: parquet
  errors: {from: errors, topic: clicks-errors}

tests:
  - name: clicks of people are kept, and those of bots are not
    steps:
      - in:
          clicks:
            - {ad: ad-1, agent: firefox, price: 0.25, at: "2026-03-01T23:59:59Z"}
            - {ad: ad-2, agent: bot, price: 1.00, at: "2026-03-02T00:00:00Z"}
      - expect: {lake: [{ad: ad-1, price: 0.25}]}
