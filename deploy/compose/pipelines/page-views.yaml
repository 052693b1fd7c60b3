# Made-up page views, counted every ten seconds. The worker runs every pipeline in this directory.
pipeline: page_views

sources:
  views:
    generate:
      rate: 50
      fields:
        - {name: page, kind: choice, values: [/, /search, /cart], skew: 1.5}
        - {name: at, kind: time, step: 20ms}
    event_time: {field: at, out_of_order: 0s, idle: never}

operators:
  counts:
    from: views
    aggregate:
      by: [page]
      window: {tumbling: 10s, lateness: 0s}
      compute: {views: count()}

sinks:
  results: {from: counts, topic: page-views, key: page, format: json}
  late:    {from: counts.late, topic: page-views-late, format: json}
