package main

import (
	"context"
	"strings"
)

// verbYAML is a pipeline whose last operator is out_rows.
const verbYAML = `
pipeline: %s` + source + `
operators:
OPERATORS
sinks:
  out: {from: out_rows, topic: %s, format: json}
`

// ordered compares a verb that sorts rows by event time with tumbling windows on the same key.
type ordered struct{ name, operators string }

const (
	dedupOperators = "  out_rows: {from: bids, dedup: {by: [auction], within: 10s, lateness: 0s}}"
	topOperators   = "  out_rows: {from: bids, top: {rows: 3, by: [auction], order: price desc, window: {tumbling: 10s, lateness: 0s}}}"
	// A fifth of the bids join the bids for the same auction within one second.
	joinOperators = `  bid: {from: bids, map: {auction: auction, price: price}}
  apple: {from: bids, filter: channel == "apple"}
  other: {from: apple, map: {auction: auction, bidder: bidder}}
  out_rows: {from: {left: bid, right: other}, join: {on: auction, within: 1s, lateness: 0s}}`
)

func (o ordered) run(ctx context.Context, b *fixture) error {
	verb := comparison{yaml: strings.Replace(verbYAML, "OPERATORS", o.operators, 1)}
	return b.compareOnBids(ctx, contender{o.name, verb, &outputChecker{b: b}}, contender{"tumbling", windows("auction", 10, 1), &outputChecker{b: b}})
}
