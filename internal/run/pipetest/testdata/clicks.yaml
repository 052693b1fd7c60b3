# What a test can see of windows, late rows, errors and crashes. The tests that begin with
# "fails" show how a difference is printed.
pipeline: clicks
sources:
  clicks:
    topic: clicks
    schema: {ad: string, price: int64|null, text: string|null, doc: json|null, at: timestamp}
    record: {who: key}
    event_time: {field: at, out_of_order: 5s, idle: never}
operators:
  per_minute: {from: clicks, aggregate: {by: [ad], window: {tumbling: 1m, lateness: 0s}, compute: {clicks: count(), spend: sum(price)}}}
  numbers: {from: clicks, map: {ad: ad, tenth: price / 10, number: int(text), doc: doc, who: who}}
sinks:
  minutes: {from: per_minute, topic: minutes}
  late:    {from: per_minute.late, topic: late}
  numbers: {from: numbers, topic: numbers}
  errors:  {from: errors, topic: errors}
tests:
  - name: crashes do not show
    steps:
      - in: {clicks: [{ad: a, price: 1, at: "2026-01-01T00:00:10Z"}, {ad: b, price: 2}]}
      - crash: between_epochs
      - in: {clicks: [{ad: a, price: 4}]}
      - crash: after_commit
      - crash: before_commit
      - in: {clicks: [{ad: a, price: 8}]}
      - crash: after_commit
      - advance: {clicks: "2026-01-01T00:01:05Z"}
      - crash: before_commit
      - expect: {minutes: [{ad: b, clicks: 1, spend: 2}, {ad: a, clicks: 3, spend: 13, window_end: 2026-01-01 00:01}]}
      - in: {clicks: [{ad: c, price: 16, at: "2026-01-01T00:00:59Z"}, {ad: c, price: 32, at: "2026-01-01T00:01:00Z"}]}
      - expect: {minutes: [], late: [{price: 16}]}

  - name: values are compared as a person would
    steps:
      - in:
          clicks:
            - {ad: "null", who: me, price: 3, text: 7, doc: {a: 1, b: [1.0, null]}}
            - {ad: 5, price: null}
            - {ad: x, text: many}
      - expect:
          numbers:
            - {ad: 5, tenth: ~, number: ~}
            - {ad: "null", who: me, tenth: 0.3, number: 7, doc: {b: [1, null], a: 1}}
          errors: [{node: numbers, source: clicks}]

  - name: a row fits several expected ones
    steps:
      - in: {clicks: [{ad: a, price: 10}, {ad: a, price: 20}]}
      - expect: {numbers: [{ad: a}, {ad: a, tenth: 1}]}

  - name: fails by values and numbers of rows
    steps:
      - in: {clicks: [{ad: a, price: 10, text: 1}, {ad: b, price: 20, text: 2}, {ad: "1", price: 30}]}
      - expect: {numbers: [{ad: a, tenth: 2}, {ad: c, number: 1000}, {ad: b, tenth: 2}]}
      - expect: {errors: [{node: numbers}], late: []}

  - name: fails without expected rows
    steps:
      - in: {clicks: [{ad: a, price: 10, doc: "a\nb"}, {ad: ""}]}
      - expect: {numbers: []}
