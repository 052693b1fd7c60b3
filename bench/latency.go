package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// latency is the time from an event's scheduled send until a read_committed consumer receives its
// result. Using the scheduled time avoids coordinated omission.
type latency struct {
	Scenario  string        `json:"scenario"`
	Side      string        `json:"side"`
	Events    int           `json:"events"`
	PerSecond int           `json:"per_second"`
	P50       time.Duration `json:"p50_ns"`
	P99       time.Duration `json:"p99_ns"`
	P999      time.Duration `json:"p999_ns"`
	Max       time.Duration `json:"max_ns"`
}

// latencyRate is far below capacity, so the result reflects syncs and commits rather than CPU.
const latencyRate = 1000

// passYAML lets every event through a filter and a map.
const passYAML = `
pipeline: %s
sources:
  in: {topic: %s, format: json, schema: {n: int64}}
operators:
  some: {from: in, filter: n >= 0}
  same: {from: some, map: {n: n}}
sinks:
  out: {from: same, topic: %s, format: json}
`

// latencies measures the log alone and a pipeline between two topics, exactly
// once.
func latencies(ctx context.Context, b *fixture) error {
	n := 10 * latencyRate
	if b.quick {
		n = latencyRate / 2
	}
	topic, err := b.output(ctx)
	if err != nil {
		return err
	}
	if err := b.latency(ctx, b.addr, "log: produce to consume", topic, topic, n, latencyRate); err != nil {
		return err
	}
	for _, run := range []pipelineLatency{
		{"pipeline, exactly once", "", n, latencyRate},
		{"with epoch_min: 1ms", "options: {epoch_min: 1ms}", n, latencyRate},
		{"after a quiet second", "", n / 250, 1},
	} {
		if err := run.measure(ctx, b); err != nil {
			return err
		}
		if b.twin == nil {
			continue
		}
		if err := b.twin.swap(nil, new(any)); err != nil {
			return err
		}
	}
	return nil
}

// pipelineLatency is one measurement of passYAML.
type pipelineLatency struct {
	side, options     string
	events, perSecond int
}

func (l pipelineLatency) measure(ctx context.Context, b *fixture) error {
	in, err := b.output(ctx)
	if err != nil {
		return err
	}
	out, err := b.output(ctx)
	if err != nil {
		return err
	}
	p, closer, err := b.open(fmt.Sprintf(passYAML, b.unique("pass"), in, out)+l.options, exactlyOnce, "")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		err := p.Run(ctx)
		cancel() // the consumer must not wait for a pipeline that has failed
		ended <- err
	}()
	err = b.latency(ctx, b.addr, l.side, in, out, l.events, l.perSecond)
	cancel()
	return errors.Join(<-ended, err, closer())
}

// latency sends n numbers at a steady rate, to each partition in turn, and waits for them at the other end. The
// first tenth warms up.
func (b *fixture) latency(ctx context.Context, addr, side, in, out string, n, perSecond int) error {
	cl, err := kgo.NewClient(
		kgo.SeedBrokers(addr), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.DefaultProduceTopic(in), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ConsumeTopics(out), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(time.Second), kgo.FetchMinBytes(1))
	if err != nil {
		return err
	}
	defer cl.Close()
	began := time.Now().Add(100 * time.Millisecond)
	due := func(i int) time.Time { return began.Add(time.Duration(i) * time.Second / time.Duration(perSecond)) }
	sent := make(chan error, 1)
	go func() {
		for i := range n {
			time.Sleep(time.Until(due(i)))
			cl.Produce(ctx, &kgo.Record{Value: []byte(`{"n":` + strconv.Itoa(i) + `}`)}, nil)
		}
		sent <- cl.Flush(ctx)
	}()
	took := make([]time.Duration, n)
	for left := n; left > 0; {
		fetches := cl.PollFetches(ctx)
		if err := errors.Join(fetches.Err(), ctx.Err()); err != nil {
			return errors.Join(err, <-sent)
		}
		now := time.Now()
		for it := fetches.RecordIter(); !it.Done(); {
			var event struct{ N int }
			if err := json.Unmarshal(it.Next().Value, &event); err != nil || event.N >= n || took[event.N] != 0 {
				return errors.Join(fmt.Errorf("event %d was never sent or is a duplicate", event.N), err)
			}
			took[event.N] = now.Sub(due(event.N))
			left--
		}
	}
	b.addLatency(side, took[n/10:], perSecond)
	return <-sent
}

// addLatency reports the percentiles of took, and returns the 99th.
func (b *fixture) addLatency(side string, took []time.Duration, perSecond int) time.Duration {
	slices.Sort(took)
	at := func(q float64) time.Duration { return took[int(q*float64(len(took)-1))].Round(10 * time.Microsecond) }
	b.report.Latencies = append(b.report.Latencies, latency{
		Scenario: b.scenario, Side: side, Events: len(took), PerSecond: perSecond,
		P50: at(0.5), P99: at(0.99), P999: at(0.999), Max: at(1),
	})
	return at(0.99)
}
