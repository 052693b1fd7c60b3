# join bids with their bidders and what those sell
sources:
  bid:
    topic: ${bid}
    schema: {id: int64, bidder: int64, price: int64}
    table: id
  person:
    topic: ${person}
    schema: {id: int64, name: string, city: string}
    table: id
  auction:
    topic: ${auction}
    schema: {id: int64, seller: int64, itemName: string}
    table: id
operators:
  named:
    from: {left: bid, right: person}
    join: {on: {left: bidder, right: id}}
  result:
    from: {left: named, right: auction}
    join: {on: {left: bidder, right: seller}, prefix: a_}
sinks:
  results: {from: result, topic: "${results}", key: [id, a_id]}
