pipeline: processing
sources:
  bids: {topic: bids, schema: {bidder: int64}, event_time: {arrival: true}}
operators:
  counted: {from: bids, aggregate: {by: [bidder], window: {tumbling: 10s}, compute: {bids: count()}}}
sinks:
  out: {from: counted, topic: counted}
tests:
  - name: rows arrive in 1970, until advance moves the clock
    steps:
      - in: {bids: [{bidder: 1}, {bidder: 2}, {bidder: 1}]}
      - expect: {out: []}
      - advance: {bids: "2026-01-01T00:00:05Z"}
      - expect: {out: [{bidder: 1, bids: 2, window_start: "1970-01-01T00:00:00Z"}, {bidder: 2, bids: 1}]}
      - crash: before_commit
      - in: {bids: [{bidder: 1}]}
      - advance: {bids: "2026-01-01T00:00:10Z"}
      - expect: {out: [{bidder: 1, bids: 1, window_start: "2026-01-01T00:00:00Z"}]}
