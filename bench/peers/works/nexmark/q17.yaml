# prices per auction and day
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, price: int64, dateTime: timestamp(ms)}
operators:
  dated:
    from: bid
    set:
      date: format_time(dateTime, "2006-01-02")
  prices:
    from: dated
    aggregate:
      by: [auction, date]
      compute:
        bids: count()
        low_bids: count() where price < 10000
        mid_bids: count() where price >= 10000 and price < 1000000
        high_bids: count() where price >= 1000000
        lowest: min(price)
        highest: max(price)
        mean: avg(price)
        total: sum(price)
  result: {from: prices, set: {mean: int(mean)}}
sinks:
  results: {from: result, topic: "${results}", key: [auction, date]}
