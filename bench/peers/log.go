package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/zeebo/xxh3"
)

// Each broker takes the same load several times. The first passes warm it up.
const (
	warmPasses = 2
	logPasses  = 5
	// logRows times -rows are the records of a pass: a broker needs little time for each.
	logRows = 2
)

// logCosts are the figures of one pass.
type logCosts struct{ produceNs, fetchNs, p50Ms, p99Ms float64 }

// measureLog returns the measure of the brokers with a topic of so many partitions.
func measureLog(partitions int) func(context.Context, *lab, work, *report) error {
	return func(ctx context.Context, l *lab, w work, r *report) error {
		suffix := ", 1 partition"
		if partitions > 1 {
			suffix = fmt.Sprintf(", %d partitions", partitions)
		}
		for pass := range logPasses {
			for _, side := range w.sides {
				c, err := l.logPass(ctx, w, side, partitions)
				if err != nil {
					return fmt.Errorf("%s: %w", side, err)
				}
				fmt.Fprintf(os.Stderr, "%-9s %-9s pass %d: produce %.0f, fetch %.0f ns/event; p50 %.2f, p99 %.2f ms\n",
					w.name, side, pass+1, c.produceNs, c.fetchNs, c.p50Ms, c.p99Ms)
				if pass >= warmPasses {
					r.add(w, "produce"+suffix, nsPerEvent, side, c.produceNs)
					r.add(w, "fetch"+suffix, nsPerEvent, side, c.fetchNs)
					r.add(w, "latency p50"+suffix, milliseconds, side, c.p50Ms)
					r.add(w, "latency p99"+suffix, milliseconds, side, c.p99Ms)
				}
			}
		}
		return nil
	}
}

// logPass writes events to a new topic, reads them back, and then measures the latency.
func (l *lab) logPass(ctx context.Context, w work, side string, partitions int) (c logCosts, err error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	b, err := l.log(ctx, side)
	if err != nil {
		return c, err
	}
	j, n := l.newJob(w.name, b.addr), logRows*l.rows
	topic := j.id + "-bid"
	if err := b.createTopics(ctx, j, partitions, "bid"); err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, b.deleteTopics(ctx, j)) }()
	producer, err := b.client(kgo.ProducerBatchMaxBytes(64<<10), kgo.ProducerLinger(5*time.Millisecond))
	if err != nil {
		return c, err
	}
	defer producer.Close()
	var sum uint64 // of the hashes of the records that are written and not yet read
	write := func(s stage) error {
		event := func(b []byte, i int) ([]byte, string, int) {
			text, topic, key := w.event(b, i)
			sum += xxh3.Hash(text)
			return text, topic, key
		}
		return produce(ctx, producer, event, s.events(), map[string]string{"bid": topic}, partitions)
	}
	if err := write(stage{}); err != nil { // a few events wait until every partition exists
		return c, err
	}
	if c.produceNs, err = b.cost(ctx, n, func() error { return write(stage{0, n - closers}) }); err != nil {
		return c, err
	}
	consumer, err := b.client()
	if err != nil {
		return c, err
	}
	defer consumer.Close()
	if c.fetchNs, err = b.cost(ctx, n, func() error {
		consumer.AddConsumeTopics(topic)
		return consume(ctx, consumer, n+closers, func(r *kgo.Record) { sum -= xxh3.Hash(r.Value) })
	}); err != nil {
		return c, err
	}
	if sum != 0 {
		return c, errors.New("the records read differ from those written")
	}
	delays, err := b.latency(ctx, consumer, topic, partitions, min(max(l.rows/400, 100), 10_000))
	if err != nil {
		return c, err
	}
	c.p50Ms, c.p99Ms = delays[len(delays)/2], delays[len(delays)*99/100]
	return c, nil
}

// cost returns the broker's processor time during f, in nanoseconds for each of n events.
func (b *broker) cost(ctx context.Context, n int, f func() error) (float64, error) {
	before, err := b.ask(ctx, "time")
	if err == nil {
		err = f()
	}
	if err != nil {
		return 0, err
	}
	after, err := b.ask(ctx, "time")
	return float64(after-before) / float64(n), err
}

// latency sends n records, one each millisecond. It returns the sorted times from when each was
// due until the consumer had it, in milliseconds.
func (b *broker) latency(ctx context.Context, consumer *kgo.Client, topic string, partitions, n int) (delays []float64, err error) {
	producer, err := b.client(kgo.ProducerLinger(0), kgo.DefaultProduceTopic(topic))
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	if err := producer.ProduceSync(ctx, &kgo.Record{}).FirstErr(); err != nil { // connects
		return nil, err
	}
	if err := consume(ctx, consumer, 1, func(*kgo.Record) {}); err != nil {
		return nil, err
	}
	start, consumed := time.Now(), make(chan error)
	go func() {
		consumed <- consume(ctx, consumer, n, func(r *kgo.Record) {
			dueMs, _ := strconv.Atoi(string(r.Value))
			delays = append(delays, time.Since(start).Seconds()*1000-float64(dueMs))
		})
	}()
	promise := kgo.AbortingFirstErrPromise(producer)
	for i := 0; i < n && ctx.Err() == nil; i++ {
		time.Sleep(time.Until(start.Add(time.Duration(i) * time.Millisecond)))
		producer.Produce(ctx, &kgo.Record{Partition: int32(i % partitions), Value: []byte(strconv.Itoa(i))}, promise.Promise())
	}
	err = errors.Join(<-consumed, producer.Flush(ctx), promise.Err())
	slices.Sort(delays)
	return delays, err
}

// consume calls f for the next n records.
func consume(ctx context.Context, client *kgo.Client, n int, f func(*kgo.Record)) error {
	for n > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(f)
		n -= fetches.NumRecords()
	}
	return nil
}
