package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/wait"
)

// dueYAML has the prompt setting of the guide. Event n+1 makes each result with the number n due.
const dueYAML = `
pipeline: %s
sources:
  in:
    topic: %s
    schema: {n: int64, k: int64, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 0s, idle: 1s, on_silence: wait}
operators:
  windows: {from: in, aggregate: {window: {tumbling: 1s, lateness: 0s}, compute: {n: max(n)}}}
  once: {from: in, dedup: {by: [n], within: 1m}}
  sums: {from: in, aggregate: {by: [k], window: {last: unlimited, lateness: 0s}, compute: {total: sum(n)}}}
  of_windows: {from: windows, map: {n: n, kind: '"windows"'}}
  of_once: {from: once, map: {n: n, kind: '"dedup"'}}
  of_sums: {from: sums, map: {n: n, kind: '"running sums"'}}
sinks:
  out: {from: [of_windows, of_once, of_sums], topic: %s}
`

// dueLimit is how long a run waits for results after its last event.
const dueLimit = time.Minute

// dueRun is one measurement of dueYAML.
type dueRun struct{ partitions, perSecond, seconds int }

// dueResults measures the time from the scheduled send of the event that makes a result due until a read_committed
// consumer has the result.
func dueResults(ctx context.Context, b *fixture) error {
	runs := []dueRun{{12, 1, 45}, {12, 100, 45}, {256, 1, 45}, {256, 100, 45}}
	if b.quick {
		runs = []dueRun{{1, 100, 1}}
	}
	for _, r := range runs {
		if err := r.measure(ctx, b); err != nil {
			return fmt.Errorf("%d partitions, %d events/s: %w", r.partitions, r.perSecond, err)
		}
	}
	return nil
}

func (r dueRun) measure(ctx context.Context, b *fixture) (err error) {
	c, err := b.startCrew(ctx, dueYAML, 1, r.partitions, 16)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.stop()) }()
	if err := c.await(ctx, func() bool { return c.workers[0].Stats().Status == engine.StatusRunning }); err != nil {
		return err
	}
	cl, err := b.kgoClient(
		kgo.DefaultProduceTopic(c.input), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(0),
		kgo.ConsumeTopics(c.output), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer cl.Close()
	began := time.Now().Truncate(time.Second).Add(time.Second)
	ctx, cancel := context.WithDeadline(ctx, r.timeOf(began, r.last()).Add(dueLimit))
	defer cancel()
	sent := make(chan error, 1)
	go func() { sent <- r.send(ctx, cl, began) }()
	took, err := r.receive(ctx, cl, began)
	late := c.workers[0].Stats().Late
	if late > 0 && errors.Is(err, context.DeadlineExceeded) {
		err = nil // late rows have no results
	}
	for _, kind := range slices.Sorted(maps.Keys(took)) {
		b.addLatency(fmt.Sprintf("%s, %d part.", kind, r.partitions), took[kind], r.perSecond)
	}
	what := fmt.Sprintf("late rows: %d partitions, %d events/s", r.partitions, r.perSecond)
	b.report.Figures = append(b.report.Figures, figure{b.scenario, what, float64(late)})
	return errors.Join(err, <-sent)
}

// last returns the number of the last event, whose own results never become due.
func (r dueRun) last() int { return r.seconds * r.perSecond }

func (r dueRun) timeOf(began time.Time, n int) time.Time {
	return began.Add(time.Duration(n) * time.Second / time.Duration(r.perSecond))
}

// send produces each event by itself, so that they arrive in order.
func (r dueRun) send(ctx context.Context, cl *kgo.Client, began time.Time) error {
	for n := range r.last() + 1 {
		at := r.timeOf(began, n)
		if err := wait.For(ctx, time.Until(at)); err != nil {
			return err
		}
		event := fmt.Appendf(nil, `{"n":%d,"k":%d,"at":%d}`, n, n%10, at.UnixMilli())
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: event}).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}

// receive returns the delays of the results by their kind.
func (r dueRun) receive(ctx context.Context, cl *kgo.Client, began time.Time) (map[string][]time.Duration, error) {
	took := map[string][]time.Duration{}
	for left := r.seconds + 2*r.last(); left > 0; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return took, fmt.Errorf("%d results are missing: %w", left, err)
		}
		now := time.Now()
		for record := range fetches.RecordsAll() {
			var result struct {
				N    int
				Kind string
			}
			if err := json.Unmarshal(record.Value, &result); err != nil {
				return took, err
			}
			took[result.Kind] = append(took[result.Kind], now.Sub(r.timeOf(began, result.N+1)))
			left--
		}
	}
	return took, nil
}
