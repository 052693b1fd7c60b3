# compute columns
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: decimal(0), dateTime: int64, extra: string}
operators:
  euros: {from: bid, set: {price: price * 0.908}}
  dear: {from: euros, filter: price > 1000000 and price < 50000000}
  result:
    from: dear
    set:
      daytime: |
        let h = hour(from_unix(dateTime, "ms"));
        h in 8..18 ? "day" : (h in [7, 19] ? "other" : "night")
      cs: len(extra) - len(replace(extra, "c", ""))
sinks:
  results: {from: result, topic: "${results}"}
