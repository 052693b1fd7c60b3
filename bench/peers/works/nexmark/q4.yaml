# average winning price per category
sources:
  auction:
    topic: ${auction}
    schema: {id: int64, category: int64, dateTime: timestamp(ms), expires: timestamp(ms)}
    event_time: &time {field: dateTime, out_of_order: 4s, idle: never}
  bid:
    topic: ${bid}
    schema: {auction: int64, price: int64, dateTime: timestamp(ms)}
    event_time: *time
operators:
  offers: # no auction lasts a second
    from: {left: auction, right: bid}
    join: {on: {left: id, right: auction}, within: {after: 1s}, prefix: bid_}
  valid: {from: offers, filter: bid_dateTime <= expires}
  won:
    from: valid
    aggregate: {by: [id, category], compute: {price: max(bid_price)}}
  means:
    from: won
    aggregate: {by: [category], compute: {price: avg(price)}}
  result: {from: means, set: {price: int(price)}}
sinks:
  results: {from: result, topic: "${results}", key: category}
