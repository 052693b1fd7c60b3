# last bid per bidder and auction
sources:
  result:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, channel: string, url: string, dateTime: timestamp(ms), extra: string}
    event_time: {field: dateTime, out_of_order: 4s, idle: never}
    table: {key: [bidder, auction]}
sinks:
  results: {from: result, topic: "${results}", key: [bidder, auction]}
