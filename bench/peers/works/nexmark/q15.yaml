# distinct bidders and auctions per day
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, dateTime: timestamp(ms)}
operators:
  result:
    from: bid
    aggregate:
      by: {date: 'format_time(dateTime, "%Y-%m-%d")'}
      compute:
        bids: count()
        low_bids: count() where price < 10000
        mid_bids: count() where price >= 10000 and price < 1000000
        high_bids: count() where price >= 1000000
        bidders: count_distinct(bidder)
        low_bidders: count_distinct(bidder) where price < 10000
        mid_bidders: count_distinct(bidder) where price >= 10000 and price < 1000000
        high_bidders: count_distinct(bidder) where price >= 1000000
        auctions: count_distinct(auction)
        low_auctions: count_distinct(auction) where price < 10000
        mid_auctions: count_distinct(auction) where price >= 10000 and price < 1000000
        high_auctions: count_distinct(auction) where price >= 1000000
sinks:
  results: {from: result, topic: "${results}", key: date}
