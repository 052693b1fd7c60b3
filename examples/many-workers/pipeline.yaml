# Views of each page per minute, counted by three workers together.
pipeline: page_views
description: Views of each page per minute.

options:
  workers: ${WORKERS:3}
  state_partitions: 12          # the most workers that it can ever have; 2, 3, 4 and 6 get equal shares

sources:
  views:
    topic: views
    format: json
    schema: {page: string, user: string, at: timestamp}
    event_time: {field: at, out_of_order: 0s, idle: never} # every partition gets views, so wait for all

operators:
  per_minute:
    from: views
    aggregate:
      by: [page]
      window: {tumbling: 1m, lateness: 0s}
      compute: {views: count()}
  named:
    from: per_minute
    map: {minute: window_start, page: page, views: views}

sinks:
  minutes: {from: named, topic: views-per-minute, key: page, format: json}
  late:    {from: per_minute.late, topic: views-late, format: json}
  errors:  {from: errors, topic: views-errors, format: json}

charts:
  views:   {title: Views, from: minutes, show: number, compute: {views: sum(views)}}
  traffic: {title: Views per minute, from: minutes, show: line, compute: {views: sum(views)}, limit: 120}
  pages:   {title: Most viewed pages, from: minutes, show: bar, by: [page], compute: {views: sum(views)}, limit: 10}

tests:
  - name: each page has its own count
    steps:
      - in:
          views:
            - {page: /, user: ann, at: "2026-03-10T09:00:10Z"}
            - {page: /cart, user: ann, at: "2026-03-10T09:00:20Z"}
            - {page: /, user: ben, at: "2026-03-10T09:00:30Z"}
      - advance: {views: "2026-03-10T09:01:00Z"}
      - expect: {minutes: [{page: /, views: 2}, {page: /cart, views: 1}]}
