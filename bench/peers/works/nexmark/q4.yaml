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
    join: {on: {left: id, right: auction}, within: {after: 1s}, where: bid_dateTime <= expires, prefix: bid_}
  won:
    from: offers
    aggregate: {by: [id, category], compute: {price: max(bid_price)}}
  result:
    from: won
    aggregate: {by: [category], compute: {price: int(avg(price))}}
sinks:
  results: {from: result, topic: "${results}", key: category}
