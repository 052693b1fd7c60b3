package main

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/bench/internal/events"
	"github.com/millrace/millrace/internal/kafka/client"
)

// These scenarios measure client and node together: Millrace's client in process and over TCP, and
// franz-go's record API over TCP.

// produce writes events with acks=all.
func produce(ctx context.Context, b *fixture) error {
	n := b.rows / 2
	values := firstEvents(1 << 16)
	raw, closeRaw, err := b.overTCP()
	if err != nil {
		return err
	}
	defer closeRaw()
	return b.compare(
		b.producing("in process", n, func(out string) error { return appendValues(ctx, b.client, out, n, values) }),
		b.producing("over TCP", n, func(out string) error { return appendValues(ctx, raw, out, n, values) }),
		b.producing("kgo over TCP", n, func(out string) error { return b.kgoProduce(ctx, out, n, values) }),
	)
}

// producing returns a side that writes n records to a new topic.
func (b *fixture) producing(name string, n int, write func(topic string) error) side {
	ctx := context.Background()
	s := b.writing(ctx, name, n, write, func(out string) error {
		ends, err := b.client.ListOffsets(ctx, client.HighWatermark, partitionsOf(out)...)
		if err != nil {
			return err
		}
		if got := ends[partitionsOf(out)[0]] + ends[partitionsOf(out)[1]]; got != int64(n) {
			return fmt.Errorf("%d of %d records are in the log", got, n)
		}
		return b.client.DeleteTopics(ctx, out)
	})
	s.profile = name == "kgo over TCP"
	return s
}

// partitionsOf returns a topic's partitions.
func partitionsOf(topic string) []client.TopicPartition {
	var all []client.TopicPartition
	for p := range int32(partitions) {
		all = append(all, client.TopicPartition{Topic: topic, Partition: p})
	}
	return all
}

// overTCP returns the engine's client, connected over TCP.
func (b *fixture) overTCP() (*client.Client, func(), error) {
	cl, err := b.kgoClient()
	if err != nil {
		return nil, nil, err
	}
	return client.New(client.FromKgo(cl), client.Options{}), cl.Close, nil
}

func appendValues(ctx context.Context, c *client.Client, topic string, n int, values [][]byte) error {
	p := c.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for i := range n {
		if err := p.Append(topic, int32(i%partitions), events.TimeMs(0), nil, values[i%len(values)]); err != nil {
			return err
		}
	}
	return p.Flush(ctx)
}

func (b *fixture) kgoProduce(ctx context.Context, topic string, n int, values [][]byte) error {
	cl, err := b.kgoClient(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer cl.Close()
	var records []kgo.Record
	for i := range n {
		if len(records) == 0 {
			records = make([]kgo.Record, 1024) // allocate in bulk, as franz-go recommends
		}
		r := &records[0]
		records = records[1:]
		r.Value = values[i%len(values)]
		cl.Produce(ctx, r, nil)
	}
	return cl.Flush(ctx)
}

// fetch reads the input from its beginning.
func fetch(ctx context.Context, b *fixture) error {
	input, err := b.input(ctx, bids, b.rows)
	if err != nil {
		return err
	}
	raw, closeRaw, err := b.overTCP()
	if err != nil {
		return err
	}
	defer closeRaw()
	return b.compare(
		side{name: "in process", events: b.rows, run: func() error { return readValues(ctx, b.client, input, b.rows) }},
		side{name: "over TCP", events: b.rows, run: func() error { return readValues(ctx, raw, input, b.rows) }},
		side{name: "kgo over TCP", events: b.rows, profile: true, run: func() error { return peer{addr: b.addr}.fetch(ctx, input, b.rows) }},
	)
}

func readValues(ctx context.Context, c *client.Client, topic string, n int) error {
	f := c.NewFetcher(client.FetcherOptions{})
	defer f.Close()
	for _, tp := range partitionsOf(topic) {
		f.Open(tp, 0)
	}
	size := 0
	var records client.Records
	for read := 0; read < n; {
		_, got, err := f.Next(ctx)
		if err != nil {
			return err
		}
		for records.Reset(got); records.Next(); read++ {
			size += len(records.Value)
		}
		if err := records.Err(); err != nil {
			return err
		}
	}
	return atLeast(size, n)
}

// atLeast returns an error if size is too small for that many events.
func atLeast(size, events int) error {
	if size < 150*events {
		return fmt.Errorf("%d events have only %d bytes", events, size)
	}
	return nil
}
