# prices per auction and day
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, price: int64, dateTime: timestamp(ms)}
operators:
  result:
    from: bid
    aggregate:
      by: {auction: auction, date: 'format_time(dateTime, "%Y-%m-%d")'}
      compute:
        bids: count()
        low_bids: count() where price < 10000
        mid_bids: count() where price >= 10000 and price < 1000000
        high_bids: count() where price >= 1000000
        lowest: min(price)
        highest: max(price)
        mean: int(avg(price))
        total: sum(price)
sinks:
  results: {from: result, topic: "${results}", key: [auction, date]}
