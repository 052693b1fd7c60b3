# Sends each parcel's records to the team that handles it, byte for byte.
pipeline: parcel_router
description: Routes parcels to customs, freight or vans.

options:
  workers: 2

sources:
  parcels:
    topic: parcels
    schema: {country: string, kg: float64}   # only what the conditions read
    record: {id: key}

operators:
  real:
    from: parcels
    filter: id == nil or not (id startsWith "test-")
  route:
    from: real
    split:
      abroad: country != "NL"
      heavy: kg > 30

sinks:
  customs: {from: route.abroad, topic: {name: customs, forward: true}}
  freight: {from: route.heavy, topic: {name: freight, forward: true}}
  vans:    {from: route.rest, topic: {name: vans, forward: true}}
  errors:  {from: errors, topic: parcel-errors}

tests:
  - name: the first condition that holds decides
    steps:
      - in:
          parcels:
            - {id: p1, country: NL, kg: 2}
            - {id: p2, country: CH, kg: 80}
            - {id: p3, country: NL, kg: 45}
            - {id: test-1, country: NL, kg: 1}
      - expect: {vans: [{id: p1}], customs: [{id: p2}], freight: [{id: p3}]}
  - name: a delete reaches every topic that may have its key
    steps:
      - in:
          parcels:
            - {id: p1, change: delete}
            - {id: test-1, change: delete}
      - expect: {vans: [{id: p1, kg: null}], customs: [{id: p1}], freight: [{id: p1}]}
