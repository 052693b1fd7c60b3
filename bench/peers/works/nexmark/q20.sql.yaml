# join bids with their auctions
sources:
  bid:
    topic: ${bid}
    schema: {id: int64, auction: int64, bidder: int64, price: int64, channel: string, url: string, dateTime: int64, extra: string}
  auction:
    topic: ${auction}
    schema: {id: int64, itemName: string, description: string, initialBid: int64, reserve: int64,
      dateTime: int64, expires: int64, seller: int64, category: int64, extra: string}
operators:
  result:
    sql:
      keep_rows: true
      query: |
        SELECT b.*, itemName AS a_itemName, description AS a_description, initialBid AS a_initialBid, reserve AS a_reserve,
          a.dateTime AS a_dateTime, expires AS a_expires, seller AS a_seller, category AS a_category, a.extra AS a_extra
        FROM bid b JOIN auction a ON a.id = b.auction WHERE category = 10
sinks:
  results: {from: result, topic: "${results}"}
