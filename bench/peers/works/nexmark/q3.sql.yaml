# join auctions with local sellers
sources:
  auction:
    topic: ${auction}
    schema: {id: int64, seller: int64, category: int64}
  person:
    topic: ${person}
    schema: {id: int64, name: string, city: string, state: string}
operators:
  result:
    sql:
      keep_rows: true
      query: |
        SELECT a.id, name, city, state FROM auction a JOIN person p ON p.id = a.seller
        WHERE category = 10 AND state IN ('OR', 'ID', 'CA')
sinks:
  results: {from: result, topic: "${results}", key: id}
