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
  named:
    from: {left: bid, right: person}
    join: {on: {left: bidder, right: id}, regular: true}
  result:
    from: {left: named, right: auction}
    join: {on: {left: bidder, right: seller}, regular: true, prefix: a_}
sinks:
  results: {from: result, topic: "${results}"}
