# filter and map
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, price: int64, channel: string, dateTime: int64}
operators:
  dear: {from: bid, filter: price * 0.908 > 10000 and channel == "apple"}
  result: {from: dear, map: {auction: auction, channel: channel, euro: price * 0.908, dateTime: dateTime}}
sinks:
  results: {from: result, topic: "${results}"}
