# The release read a pattern to its end, and wrote the results of the windows that were open. Its ledgers hold them.
pipeline: ended
options: {state_partitions: 2}
sources:
  clicks:
    file: clicks*.jsonl
    format: json
    schema: {id: int64, ad: string, user: string, price: int64|null, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 5s}
operators:
  tumbling:
    from: clicks
    aggregate: {by: [user], window: {tumbling: 3m, lateness: 1m}, compute: {n: count(), spend: sum(price)}}
  sessions:
    from: clicks
    aggregate: {by: [user], window: {session: 20s, lateness: 1m}, compute: {n: count()}}
  once: {from: clicks, dedup: {by: [ad, user], within: 1m, lateness: 1m}}
  totals: {from: clicks, aggregate: {by: [user], compute: {n: count()}}}
sinks:
  tumbling: {from: tumbling, file: tumbling.csv, format: csv}
  sessions: {from: sessions, file: sessions.csv, format: csv}
  once: {from: once, file: once.csv, format: csv}
  totals: {from: totals, file: totals.csv, format: csv}
