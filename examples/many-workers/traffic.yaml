# Two and a half minutes of made-up views, always the same ones.
pipeline: traffic
sources:
  views:
    generate:
      rows: 15000
      fields:
        - {name: page, kind: choice, values: [/, /search, /cart], skew: 1.5}
        - {name: user, kind: name, prefix: user-, count: 500}
        - {name: at, kind: time, start: "2026-03-10T09:00:00Z", step: 10ms}
sinks:
  views: {from: views, topic: views, key: user, format: json}
