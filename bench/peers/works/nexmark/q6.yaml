# average price of each seller's last ten sales
sources:
  auction:
    topic: ${auction}
    schema: {id: int64, seller: int64, dateTime: timestamp(ms), expires: timestamp(ms)}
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
    aggregate: {by: [id, seller, expires], compute: {price: max(bid_price)}}
  latest:
    from: won
    top: {rows: 10, by: [seller], order: [expires desc, id desc]}
  result:
    from: latest
    aggregate: {by: [seller], compute: {price: int(avg(price))}}
sinks:
  results: {from: result, topic: "${results}", key: seller}
