# Errors and response times of a web server per minute, from its access log.
#
#     ACCESS_LOG=/var/log/nginx/access.log millrace run pipeline.yaml
pipeline: web_log
description: Requests, server errors and the 95th percentile of response times, per minute.

sources:
  log:
    file: ${ACCESS_LOG:access.log}
    format: lines               # one column, line
    event_time:
      expr: |
        parse_time(regex_extract(line, `\[([^\]]+)\]`), "02/Jan/2006:15:04:05 -0700")
      out_of_order: 5s          # a line is written when its request ends

operators:
  requests:
    from: log
    map:
      status: int(regex_extract(line, `" (\d{3}) `))
      ms: float(regex_extract(line, `[\d.]+$`, 0)) * 1000
  per_minute:
    from: requests
    aggregate:
      window: {tumbling: 1m, lateness: 0s}
      compute:
        requests: count()
        errors: count() where status >= 500
        p95_ms: p95(ms)
  minutes:
    from: per_minute
    map: {window_start: window_start, requests: requests, errors: errors, p95_ms: round(p95_ms)}

sinks:
  topic:  {from: minutes, topic: web-minutes, format: json}
  table:  {from: minutes, stdout: {}}
  late:   {from: per_minute.late, topic: web-late, format: json}
  errors: {from: errors, topic: web-errors, format: json}

charts:
  requests: {title: Requests, from: minutes, show: number, compute: {requests: sum(requests)}}
  failed:   {title: Server errors, from: minutes, show: number, unit: "%", compute: {share: 100 * sum(errors) / sum(requests)}}
  traffic:  {title: Requests per minute, from: minutes, show: line, y: [requests, errors]}
  slowest:  {title: Slowest minutes, from: minutes, show: table, y: p95_ms, order: p95_ms desc, limit: 5}
  latency:  {title: 95th percentile of response times, from: minutes, show: line, y: p95_ms, unit: ms}

tests:
  - name: a missing page is no error of the server
    steps:
      - in:
          log:
            - line: '192.0.2.1 - - [10/Mar/2026:08:00:01 +0000] "GET / HTTP/1.1" 200 512 "-" "curl" 0.020'
            - line: '192.0.2.1 - - [10/Mar/2026:08:00:02 +0000] "GET /x HTTP/1.1" 404 153 "-" "curl" 0.010'
            - line: '192.0.2.1 - - [10/Mar/2026:08:00:03 +0000] "GET / HTTP/1.1" 502 157 "-" "curl" 3.000'
      - advance: {log: "2026-03-10T08:01:05Z"}
      - expect: {table: [{requests: 3, errors: 1}]}
