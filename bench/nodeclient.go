package main

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// These loads of the node scenario come from franz-go, so requests have the sizes and the pace of a
// real client's, and the records exceed the processor's caches.

// clientProducing writes events to all partitions in turn.
func clientProducing(name string, partitions, events int) load {
	return load{name, events, partitions, func(ctx context.Context, t *target) (func() error, func(), error) {
		return func() error { return t.produceEvents(ctx, events) }, func() {}, nil
	}}
}

// clientFetching reads all partitions from their start, up to 1 MiB of each per request.
func clientFetching(name string, partitions, events int) load {
	return load{name, events, partitions, func(ctx context.Context, t *target) (func() error, func(), error) {
		return func() error { return peer{addr: t.addr}.fetch(ctx, t.topic, events) }, func() {}, t.produceEvents(ctx, events)
	}}
}

// produceEvents writes n events as an idempotent producer, in batches of up to 64 KiB.
func (t *target) produceEvents(ctx context.Context, n int) error {
	cl, err := t.client(kgo.DefaultProduceTopic(t.topic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerBatchMaxBytes(64<<10), kgo.ProducerLinger(5*time.Millisecond), kgo.MaxBufferedRecords(200_000),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer cl.Close()
	var failure atomic.Pointer[error]
	done := func(_ *kgo.Record, err error) {
		if err != nil {
			failure.CompareAndSwap(nil, new(err))
		}
	}
	values := firstEvents(min(n, 4096))
	for i := range n {
		cl.Produce(ctx, &kgo.Record{Value: values[i%len(values)]}, done)
	}
	err = cl.Flush(ctx)
	if failed := failure.Load(); failed != nil {
		return errors.Join(*failed, err)
	}
	return err
}
