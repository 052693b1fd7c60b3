# bids per bidder, by the time of arrival
sources:
  bid:
    topic: ${bid}
    schema: {bidder: int64}
    event_time: {arrival: true}
operators:
  result:
    from: bid
    aggregate: {by: [bidder], window: {tumbling: 10s}, compute: {bids: count()}}
sinks:
  results: {from: result, topic: "${results}"}
