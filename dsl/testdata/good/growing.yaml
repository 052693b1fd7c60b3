# The file may grow between runs, and only one sink can replace the rows of open windows.
pipeline: growing
sources:
  clicks:
    file: clicks.json
    format: json
    schema: {ad: string, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 0s}
operators:
  minutes:
    from: clicks
    aggregate: {by: ad, window: 1m, compute: {n: count()}}
sinks:
  appended: {from: minutes, upload: {}}
  replaced: {from: minutes, key: ad, upload: {}}
  late: {from: minutes.late, upload: {}}
