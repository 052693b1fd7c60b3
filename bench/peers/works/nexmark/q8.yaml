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
  sellers:
    from: {left: person, right: auction}
    join:
      on: {left: id, right: seller}
      within: 10s
      where: truncate(dateTime, "10s") == truncate(a_dateTime, "10s")
      prefix: a_
      keep: matched
  result:
    from: sellers
    map: {id: id, name: name, window_end: 'truncate(dateTime, "10s") + duration("10s")'}
sinks:
  results: {from: result, topic: "${results}"}
