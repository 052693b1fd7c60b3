# look bids up in a fixed table
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, dateTime: int64}
  numbers:
    generate: {rows: 10000, fields: [{name: slot, kind: sequence}]}
    table: slot
operators:
  labels: {from: numbers, set: {label: string(slot)}}
  slotted: {from: bid, set: {slot: auction % 10000}}
  labelled:
    from: {left: slotted, right: labels}
    join: {on: slot}
  result: {from: labelled, drop: [slot]}
sinks:
  results: {from: result, topic: "${results}"}
