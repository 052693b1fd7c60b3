package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/bench/internal/events"
	"github.com/millrace/millrace/internal/wait"
)

// keysScenarios measure a worker's process against the size of its state, which -keys sets.
var keysScenarios = []scenario{
	{"keys_dedup", keysDedup},
	{"keys_totals", func(ctx context.Context, b *fixture) error { return b.totalsBacklog(ctx, b.keys*2/3, b.keys) }},
	{"keys_cold", keysCold},
	{"keys_few", func(ctx context.Context, b *fixture) error { return b.totalsBacklog(ctx, 10_000, b.keys/6) }},
}

func init() { scenarios = append(scenarios, keysScenarios...) }

const totalsYAML = `pipeline: %s
sources:
  in: {topic: %s, format: json, schema: {key: string, value: int64}}
operators:
  totals: {from: in, aggregate: {by: [key], compute: {rows: count(), total: sum(value)}}}
sinks:
  out: {from: totals, topic: %s, format: json}
`

// uncacheEvery is short enough that a worker reads few blocks twice meanwhile.
const uncacheEvery = 100 * time.Millisecond

// totals runs do on -pairs trials of totals over some possible keys.
func (b *fixture) totals(ctx context.Context, options string, keys int, do func(*trial) error) error {
	readings := events.Readings{Keys: max(keys, 1), PerSecond: steadyPerSecond}
	for range b.pairs {
		if err := b.withTrial(ctx, comparison{yaml: totalsYAML + options, table: true}, readings.Append, do); err != nil {
			return err
		}
	}
	return nil
}

// totalsBacklog measures a backlog of n updates at default settings.
func (b *fixture) totalsBacklog(ctx context.Context, keys, n int) error {
	return b.totals(ctx, "", keys, func(t *trial) error {
		if err := t.produce(ctx, n); err != nil {
			return err
		}
		for _, w := range t.workers {
			began := time.Now()
			if err := t.await(ctx, w, n); err != nil {
				return err
			}
			t.noteBacklog(w, began)
			if err := w.stop(); err != nil {
				return err
			}
		}
		return nil
	})
}

// keysCold builds a state that far exceeds its memory, and measures updates while its files are not in the page cache.
func keysCold(ctx context.Context, b *fixture) error {
	keys := b.keys / 6
	options := fmt.Sprintf("options: {state_memory: %dMiB}\n", max(keys*4>>20, 1))
	return b.totals(ctx, options, keys, func(t *trial) error {
		if err := errors.Join(t.produce(ctx, keys), t.catchUp(ctx), t.stop(), t.produce(ctx, keys/10)); err != nil {
			return err
		}
		for _, w := range t.workers {
			if err := errors.Join(t.coldBacklog(ctx, w), w.stop()); err != nil {
				return err
			}
		}
		return nil
	})
}

func (t *trial) coldBacklog(ctx context.Context, w *worker) error {
	running, cancel := context.WithCancel(ctx)
	failed := make(chan error, 1)
	go func() {
		err := w.eachFile("*.sst", uncache)
		for err == nil && wait.For(running, uncacheEvery) == nil {
			err = w.eachFile("*.sst", uncache)
		}
		failed <- err
	}()
	before, began := usage{events: w.committed}, time.Now()
	err := t.await(ctx, w, t.produced)
	took := time.Since(began)
	cancel()
	if err := errors.Join(err, <-failed); err != nil {
		return err
	}
	u := w.since(before)
	t.note(w, "updates: s of wall time", took.Seconds())
	t.noteCost(w, "updates", u)
	t.note(w, "updates: bytes read from disk an event", u.perEvent(u.readBytes))
	return nil
}

func (t *trial) noteCost(w *worker, stage string, u usage) {
	t.note(w, stage+": µs an event", 1e6*u.perEvent(u.cpuSeconds))
	t.note(w, stage+": bytes written an event", u.perEvent(u.writtenBytes))
}

// noteBacklog reports the whole life of a worker's first process.
func (t *trial) noteBacklog(w *worker, began time.Time) {
	t.note(w, "backlog: s of wall time", time.Since(began).Seconds())
	t.noteCost(w, "backlog", w.usage())
	t.note(w, "backlog: s of the longest gap between commits", w.longestGap.Seconds())
	t.note(w, "backlog: MiB resident at most", w.peakMiB())
}
