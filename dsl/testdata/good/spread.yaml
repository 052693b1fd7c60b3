# More workers than state partitions, and a file that only one machine may have.
pipeline: spread
options: {workers: "${WORKERS:8}", state_partitions: 4}
sources:
  clicks:
    topic: ad-clicks
    schema: {ad: string, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 0s, idle: never}
  banned:
    file: banned.txt
operators:
  minutes:
    from: clicks
    aggregate: {by: ad, window: {tumbling: 1m, lateness: 0s}, compute: {n: count()}}
  newest:
    from: minutes
    latest: ad
  lines:
    from: banned
    latest: line
sinks:
  out: {from: newest, topic: ad-newest}
  uploaded: {from: newest, key: ad, upload: {}}
  late: {from: minutes.late, topic: ad-late}
  bans: {from: lines, topic: ad-bans}
