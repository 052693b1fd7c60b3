# new users who sell, tumbling
sources:
  person:
    topic: ${person}
    schema: {id: int64, name: string, dateTime: timestamp(ms)}
    event_time: &time {field: dateTime, out_of_order: 4s, idle: never}
  auction:
    topic: ${auction}
    schema: {seller: int64, dateTime: timestamp(ms)}
    event_time: *time
operators:
  result:
    sql: |
      SELECT p.id, p.name, p.window_end
      FROM (
        SELECT id, name, window_start, window_end FROM TABLE(TUMBLE(TABLE person, DESCRIPTOR(dateTime), INTERVAL '10' SECOND))
        GROUP BY id, name, window_start, window_end) p
      JOIN (
        SELECT seller, window_start, window_end FROM TABLE(TUMBLE(TABLE auction, DESCRIPTOR(dateTime), INTERVAL '10' SECOND))
        GROUP BY seller, window_start, window_end) a
      ON p.id = a.seller AND p.window_start = a.window_start AND p.window_end = a.window_end
sinks:
  results: {from: result, topic: "${results}"}
