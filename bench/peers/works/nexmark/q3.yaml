# join auctions with local sellers
sources:
  auction:
    topic: ${auction}
    schema: {id: int64, seller: int64, category: int64}
  person:
    topic: ${person}
    schema: {id: int64, name: string, city: string, state: string}
operators:
  wanted: {from: auction, filter: category == 10}
  local: {from: person, filter: 'state in ["OR", "ID", "CA"]'}
  auctions: {from: wanted, table: id}
  sellers: {from: local, table: id}
  offered:
    from: {left: auctions, right: sellers}
    join: {on: {left: seller, right: id}}
  result: {from: offered, drop: [seller, category]}
sinks:
  results: {from: result, topic: "${results}", key: id}
