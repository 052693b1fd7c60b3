# join bids with their bidders and what those sell
sources:
  bid:
    topic: ${bid}
    schema: {id: int64, bidder: int64, price: int64}
  person:
    topic: ${person}
    schema: {id: int64, name: string, city: string}
  auction:
    topic: ${auction}
    schema: {id: int64, seller: int64, itemName: string}
operators:
  result:
    sql:
      keep_rows: true
      query: |
        SELECT b.*, name, city, a.id AS a_id, itemName AS a_itemName
        FROM bid b JOIN person p ON p.id = b.bidder JOIN auction a ON a.seller = b.bidder
sinks:
  results: {from: result, topic: "${results}"}
