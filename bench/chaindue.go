package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/engine"
)

// chainSteps clean, select and count the events of a dueRun.
var chainSteps = []string{
	"dedup: {by: [n], within: 1m}",
	"filter: k >= 0",
	"aggregate: {window: {tumbling: 1s, lateness: 0s}, compute: {n: count()}}",
}

// chainDueRun compares chainSteps in one pipeline with the same in three. All sources have the prompt setting of the guide.
type chainDueRun struct {
	dueRun
	outOfOrder time.Duration
}

// chainDue measures the time from a window's end until a read_committed consumer has its result.
func chainDue(ctx context.Context, b *fixture) error {
	runs := []chainDueRun{{dueRun{1, 100, 45}, 5 * time.Second}, {dueRun{12, 100, 45}, 5 * time.Second}, {dueRun{12, 2, 45}, 5 * time.Second}}
	if b.quick {
		runs = []chainDueRun{{dueRun{1, 100, 2}, 0}}
	}
	for _, r := range runs {
		var medians []time.Duration
		for _, pipelines := range [][][]string{{chainSteps}, slices.Collect(slices.Chunk(chainSteps, 1))} {
			took, err := r.measure(ctx, b, pipelines)
			if err != nil {
				return fmt.Errorf("%d pipelines on %d partitions: %w", len(pipelines), r.partitions, err)
			}
			b.addLatency(fmt.Sprintf("chain of %d, %d part.", len(pipelines), r.partitions), took, r.perSecond)
			medians = append(medians, took[len(took)/2])
		}
		what := fmt.Sprintf("three pipelines, in per cent of one: %d partitions, %d events/s", r.partitions, r.perSecond)
		b.report.Figures = append(b.report.Figures, figure{b.scenario, what, 100 * medians[1].Seconds() / medians[0].Seconds()})
	}
	return nil
}

// measure runs a pipeline for each list of steps, and returns the delay of each window that the events close.
func (r chainDueRun) measure(ctx context.Context, b *fixture, pipelines [][]string) (took []time.Duration, err error) {
	topics := make([]string, len(pipelines)+1)
	for i := range topics {
		topics[i] = b.unique("chain")
		if err := b.topicOf(ctx, topics[i], r.partitions); err != nil {
			return nil, err
		}
	}
	running, cancel := context.WithCancel(ctx)
	c := &crew{cancel: cancel, ended: make(chan error, len(pipelines))}
	var closers []func() error
	defer func() {
		c.workers = nil // the closers close them
		err = errors.Join(err, c.stop())
		for _, closer := range closers {
			err = errors.Join(err, closer())
		}
	}()
	for i, steps := range pipelines {
		p, closer, err := b.open(r.file(b.unique("step"), topics[i], topics[i+1], steps), exactlyOnce, "")
		if err != nil {
			return nil, err
		}
		c.workers, closers = append(c.workers, p), append(closers, closer)
		c.running.Go(func() { c.ended <- p.Run(running) })
	}
	isStarting := func(p *engine.Pipeline) bool { return p.Stats().Status != engine.StatusRunning }
	if err := c.await(ctx, func() bool { return !slices.ContainsFunc(c.workers, isStarting) }); err != nil {
		return nil, err
	}
	return r.exchange(ctx, b, topics[0], topics[len(pipelines)])
}

func (r chainDueRun) file(name, in, out string, steps []string) string {
	var text strings.Builder
	fmt.Fprintf(&text, "pipeline: %s\nsources:\n  s0:\n    topic: %s\n    schema: {n: int64, k: int64, at: timestamp(ms)}\n", name, in)
	fmt.Fprintf(&text, "    event_time: {field: at, out_of_order: %v, idle: 1s, on_silence: wait}\noperators:\n", r.outOfOrder)
	for i, step := range steps {
		fmt.Fprintf(&text, "  s%d: {from: s%d, %s}\n", i+1, i, step)
	}
	fmt.Fprintf(&text, "sinks:\n  out: {from: s%d, topic: %s}\n", len(steps), out)
	return text.String()
}

// exchange sends the events, and receives the windows that end at least a second before the last event's watermark.
// Each must have all its events.
func (r chainDueRun) exchange(ctx context.Context, b *fixture, in, out string) (took []time.Duration, err error) {
	cl, err := b.kgoClient(
		kgo.DefaultProduceTopic(in), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(0),
		kgo.ConsumeTopics(out), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	began := time.Now().Truncate(time.Second).Add(time.Second)
	ctx, cancel := context.WithDeadline(ctx, r.timeOf(began, r.last()).Add(dueLimit))
	defer cancel()
	sent := make(chan error, 1)
	go func() { sent <- r.send(ctx, cl, began) }()
	defer func() { err = errors.Join(err, <-sent) }()
	for windows := r.seconds - 1 - int(r.outOfOrder.Seconds()); len(took) < windows; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("%d windows are missing: %w", windows-len(took), err)
		}
		for record := range fetches.RecordsAll() {
			var window struct {
				N   int
				End time.Time `json:"window_end"`
			}
			if err := json.Unmarshal(record.Value, &window); err != nil || window.N != r.perSecond {
				return nil, errors.Join(fmt.Errorf("the window %s should have %d events", record.Value, r.perSecond), err)
			}
			took = append(took, time.Since(window.End))
		}
	}
	return took, nil
}
