# Each kind of corrected window. The release was killed after a click had corrected the first minute.
pipeline: windows
options: {state_partitions: 2}
sources:
  clicks: {topic: clicks, schema: {id: int64, ad: string, at: timestamp}, event_time: at}
operators:
  tumbling: {from: clicks, aggregate: {by: ad, window: {tumbling: 1m}, compute: {n: count()}}}
  hopping: {from: clicks, aggregate: {by: ad, window: {hopping: {size: 2m, slide: 1m}}, compute: {n: count()}}}
  sessions: {from: clicks, aggregate: {by: ad, window: {session: 1m}, compute: {n: count()}}}
  live: {from: clicks, aggregate: {by: ad, window: {tumbling: 1m}, emit: on_change, compute: {n: count()}}}
  query: {sql: "SELECT ad, window_start, count(*) AS n FROM tumble(clicks, at, INTERVAL '1 minute') GROUP BY ALL"}
sinks:
  tumbling: {from: tumbling, topic: tumbling}
  hopping: {from: hopping, topic: hopping}
  sessions: {from: sessions, topic: sessions}
  live: {from: live, topic: live}
  query: {from: query, topic: query}
