package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareConsumers share one partition. With 500 records each, they fit the default limit of 2000 locks.
const shareConsumers = 4

// shareLoads are the records of a fetch: the clients' default, and a few as for slow jobs.
var shareLoads = []struct{ perFetch, rowsDivisor int }{{500, 2}, {10, 100}}

// measureShare measures the brokers' time for a record that a share group gets and accepts.
func measureShare(ctx context.Context, l *lab, w work, r *report) error {
	for pass := range logPasses {
		for _, load := range shareLoads {
			for _, side := range w.sides {
				ns, err := l.sharePass(ctx, w, side, logRows*l.rows/load.rowsDivisor, load.perFetch)
				if err != nil {
					return fmt.Errorf("%s: %w", side, err)
				}
				title := fmt.Sprintf("share group, %d records a fetch", load.perFetch)
				fmt.Fprintf(os.Stderr, "%-9s %-9s pass %d: %s: %.0f ns/event\n", w.name, side, pass+1, title, ns)
				if pass >= warmPasses {
					r.add(w, title, nsPerEvent, side, ns)
				}
			}
		}
	}
	return nil
}

// sharePass writes n events to a new topic, in batches of a fetch's size, and returns the cost of working them off.
func (l *lab) sharePass(ctx context.Context, w work, side string, n, perFetch int) (ns float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	b, err := l.log(ctx, side)
	if err != nil {
		return 0, err
	}
	j := l.newJob(w.name, b.addr)
	topic := j.id + "-bid"
	producer, err := b.client(kgo.ManualFlushing())
	if err != nil {
		return 0, err
	}
	defer producer.Close()
	if err := errors.Join(startAtEarliest(ctx, producer, j.id), b.createTopics(ctx, j, 1, "bid")); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, b.deleteTopics(ctx, j)) }()
	// A first record, which does not count, makes the broker create the group and its state.
	for _, s := range [][2]int{{0, 1}, {1, n + 1}} {
		first, end := s[0], s[1]
		for i := first; i < end && err == nil; i += perFetch {
			err = produce(ctx, producer, w.event, between(i, min(i+perFetch, end)), map[string]string{"bid": topic}, 1)
		}
		if err == nil {
			ns, err = b.workOff(ctx, first, end, kgo.ShareGroup(j.id), kgo.ConsumeTopics(topic), kgo.ShareMaxRecords(int32(perFetch)))
		}
	}
	return ns, err
}

// workOff accepts the offsets from first up to end, each of which must come once. It returns the broker's time
// for each, until the last acknowledgement has succeeded.
func (b *broker) workOff(ctx context.Context, first, end int, opts ...kgo.Opt) (float64, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	opts = append(opts, kgo.FetchMaxWait(100*time.Millisecond), kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
		if err := results.Error(); errors.Is(err, kerr.InvalidShareSessionEpoch) {
			fail(fmt.Errorf("franz-go lost its share session, as when a broker stalls for 5 s; measure on an idle machine: %w", err))
		} else if err != nil {
			fail(fmt.Errorf("acknowledge: %w", err))
		}
	}))
	polling, done := context.WithCancel(ctx)
	defer done()
	var count atomic.Int64
	seen := make([]atomic.Bool, end)
	accept := func(r *kgo.Record) {
		r.Ack(kgo.AckAccept)
		if r.Offset < int64(first) || seen[r.Offset].Swap(true) {
			fail(fmt.Errorf("offset %d came twice", r.Offset))
		} else if count.Add(1) == int64(end-first) {
			done()
		}
	}
	consume := func() error {
		client, err := b.client(opts...)
		if err != nil {
			return err
		}
		defer client.Close()
		for polling.Err() == nil {
			fetches := client.PollFetches(polling)
			if err := fetches.Err(); err != nil && polling.Err() == nil {
				return err
			}
			fetches.EachRecord(accept)
		}
		return client.FlushAcks(ctx)
	}
	return b.cost(ctx, end-first, func() error {
		var wg sync.WaitGroup
		for range shareConsumers {
			wg.Go(func() {
				if err := consume(); err != nil {
					fail(err)
				}
			})
		}
		wg.Wait()
		return context.Cause(ctx)
	})
}

func startAtEarliest(ctx context.Context, client *kgo.Client, group string) error {
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}
