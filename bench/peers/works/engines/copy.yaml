# copy
sources:
  bid:
    topic: ${bid}
    schema: {category: int64, auction: int64, bidder: int64, price: int64, channel: string, url: string, dateTime: int64, extra: string, hot: bool}
sinks:
  results: {from: bid, topic: "${results}"}
