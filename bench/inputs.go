package main

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/bench/internal/events"
	"github.com/millrace/millrace/internal/kafka/client"
)

// stream is a kind of input.
type stream struct {
	name  string
	event func(b []byte, i int) []byte
}

var (
	bids         = stream{"bids", events.Bid}
	sparseBids   = stream{"sparse", events.SparseBid}
	shuffledBids = stream{"shuffled", events.ShuffledBid}
	largeBids    = stream{"large", events.LargeBid}
	orders       = stream{"orders", events.Order}
	requests     = stream{"requests", events.Request}
)

// input returns a topic with the first n events of a stream, written once.
func (b *fixture) input(ctx context.Context, s stream, n int) (string, error) {
	topic := fmt.Sprintf("%s-%d", s.name, n)
	if b.inputs[topic] {
		return topic, nil
	}
	if err := b.topic(ctx, topic); err != nil {
		return "", err
	}
	b.inputs[topic] = true
	return topic, s.write(ctx, b.client, topic, n)
}

// write writes the first n events to a topic, round-robin over its partitions.
func (s stream) write(ctx context.Context, c *client.Client, topic string, n int) error {
	return s.writeTo(ctx, c, topic, partitions, n)
}

// writeTo is like write for a topic with a given number of partitions.
func (s stream) writeTo(ctx context.Context, c *client.Client, topic string, partitions, n int) error {
	p := c.NewProducer(client.ProducerOptions{})
	defer p.Close()
	var buf []byte
	for i := range n {
		buf = s.event(buf[:0], i)
		if err := p.Append(topic, int32(i%partitions), events.TimeMs(i), nil, buf); err != nil {
			return err
		}
	}
	return p.Flush(ctx)
}

// firstEvents returns the bids 0 to n-1.
func firstEvents(n int) [][]byte {
	values := make([][]byte, n)
	for i := range values {
		values[i] = events.Bid(nil, i)
	}
	return values
}
