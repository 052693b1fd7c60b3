package main

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/log/client"
)

// lookupYAML enriches each bid with its auction. It emits about as many rows as tumbling windows.
const lookupYAML = `
pipeline: %s` + source + `  auctions: {topic: AUCTIONS, format: json, schema: {id: int64, rating: int64}, table: {key: id}}
operators:
  bid: {from: bids, map: {auction: auction, price: price}}
  rated: {from: {left: bid, right: auctions}, join: {on: {left: auction, right: id}}}
  good: {from: rated, filter: rating >= 90}
sinks:
  out: {from: good, topic: %s, format: json}
`

// lookup compares a table join with tumbling windows on the same key.
func lookup(ctx context.Context, b *fixture) error {
	input, err := b.input(ctx, b.rows)
	if err != nil {
		return err
	}
	table := b.unique("auctions")
	if err := b.writeAuctions(ctx, table); err != nil {
		return err
	}
	// Rows wait until the table has been quiet for a second.
	verb := comparison{yaml: strings.Replace(lookupYAML, "AUCTIONS", table, 1), drain: 2 * time.Second}
	join := verb.millrace(ctx, b, "join", input, b.rows+auctions, exactlyOnce, &outputChecker{b: b})
	join.events = b.rows
	base := windows("auction", 10, 1).millrace(ctx, b, "tumbling", input, b.rows, exactlyOnce, &outputChecker{b: b})
	base.profile = false
	return b.compare(join, base)
}

// writeAuctions writes a topic with a record for each auction.
func (b *fixture) writeAuctions(ctx context.Context, topic string) error {
	if err := b.topic(ctx, topic); err != nil {
		return err
	}
	p := b.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for id := range auctions {
		value, err := json.Marshal(map[string]int{"id": id, "rating": id % 100})
		if err != nil {
			return err
		}
		if err := p.Append(topic, int32(id%partitions), baseTimeMs, []byte(strconv.Itoa(id)), value); err != nil {
			return err
		}
	}
	return p.Flush(ctx)
}
