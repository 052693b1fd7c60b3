# split URLs
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, channel: string, url: string}
operators:
  parts:
    from: bid
    set:
      dir1: split(url, "/")[3]
      dir2: split(url, "/")[4]
      dir3: split(url, "/")[5]
  result: {from: parts, drop: [url]}
sinks:
  results: {from: result, topic: "${results}"}
