package main

import (
	"context"
	"strings"
)

func init() { scenarios = append(scenarios, scenario{"forward", forwardOrEncode}) }

// forwardYAML passes four in five bids.
const forwardYAML = `
pipeline: %s
sources:
  bids: {topic: %s, schema: {channel: string}}
operators:
  most: {from: bids, filter: channel != "apple"}
sinks:
  out: {from: most, topic: {name: %s, forward: true}}
`

// forwardOrEncode compares a filter that forwards records with one that decodes and encodes all their columns.
func forwardOrEncode(ctx context.Context, b *fixture) error {
	encodes := strings.NewReplacer(", forward: true", "", "channel: string",
		"category: int64, auction: int64, bidder: int64, price: int64, channel: string, url: string, dateTime: timestamp(ms), extra: string, hot: bool")
	return b.compareOnBids(ctx, contender{"forwards", comparison{yaml: forwardYAML}, &outputChecker{b: b}},
		contender{"encodes", comparison{yaml: encodes.Replace(forwardYAML)}, &outputChecker{b: b}})
}
