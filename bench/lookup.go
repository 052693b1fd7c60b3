package main

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/bench/internal/events"
	"github.com/millrace/millrace/internal/kafka/client"
)

// lookupYAML enriches each bid with its auction. It emits about as many rows as tumbling windows.
const lookupYAML = `
pipeline: %s` + source + `operators:
  bid: {from: bids, map: {auction: auction, price: price}}
  rated: {from: {left: bid, right: auctions}, join: {on: {left: auction, right: id}}}
  good: {from: rated, filter: rating >= 90}
sinks:
  out: {from: good, topic: %s, format: json}
`

// lookup compares a table join with tumbling windows on the same key.
func lookup(ctx context.Context, b *fixture) error {
	input, err := b.input(ctx, bids, b.rows)
	if err != nil {
		return err
	}
	// Rows wait until the table has been quiet for a second.
	verb, err := comparison{yaml: lookupYAML, drain: 2 * time.Second}.withAuctions(ctx, b)
	if err != nil {
		return err
	}
	join := verb.millrace(ctx, b, "join", input, b.rows, exactlyOnce, &outputChecker{b: b})
	base := windows("auction", 10, 1).millrace(ctx, b, "tumbling", input, b.rows, exactlyOnce, &outputChecker{b: b})
	base.profile = false
	return b.compare(join, base)
}

// withAuctions adds the source auctions, a table, to the pipeline.
func (c comparison) withAuctions(ctx context.Context, b *fixture) (comparison, error) {
	topic := b.unique("auctions")
	c.yaml = strings.Replace(c.yaml, "sources:\n",
		"sources:\n  auctions: {topic: "+topic+", format: json, schema: {id: int64, rating: int64}, table: {key: id}, event_time: {idle: 1s}}\n", 1)
	c.moreRows = events.Auctions
	return c, b.writeAuctions(ctx, topic)
}

// writeAuctions writes a topic with a record for each auction.
func (b *fixture) writeAuctions(ctx context.Context, topic string) error {
	if err := b.topic(ctx, topic); err != nil {
		return err
	}
	p := b.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for id := range events.Auctions {
		value, err := json.Marshal(map[string]int{"id": id, "rating": id % 100})
		if err != nil {
			return err
		}
		if err := p.Append(topic, int32(id%partitions), events.TimeMs(0), []byte(strconv.Itoa(id)), value); err != nil {
			return err
		}
	}
	return p.Flush(ctx)
}
