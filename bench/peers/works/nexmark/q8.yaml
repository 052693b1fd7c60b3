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
  joined:
    from: person
    aggregate: {by: [id, name], window: {tumbling: 10s}, compute: {times: count()}}
  sold:
    from: auction
    aggregate: {by: [seller], window: {tumbling: 10s}, compute: {times: count()}}
  both:
    from: {left: joined, right: sold}
    join: {on: {left: id, right: seller}, within: 0s, prefix: sold_}
  result: {from: both, map: {id: id, name: name, window_start: window_start}}
sinks:
  results: {from: result, topic: "${results}"}
