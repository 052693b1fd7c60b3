package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/bench/internal/events"
)

// correctedScenarios compare windows that correct themselves with the same windows under a bound, on ordered input.
var correctedScenarios = []scenario{
	{"corrected_backlog", correctedBacklog},
	{"corrected_steady", correctedSteady},
	{"corrected_aged", correctedAged},
}

func init() { scenarios = append(scenarios, correctedScenarios...) }

const (
	noBound   = "at"
	withBound = "{field: at, out_of_order: 5s}"

	correctedKeys      = 10_000
	correctedPerSecond = 10_000
)

// readingWindows returns a pipeline that counts and sums readings for each key and window.
func readingWindows(eventTime, window string) comparison {
	yaml := strings.NewReplacer("TIME", eventTime, "WINDOW", window).Replace(`pipeline: %s
sources:
  in: {topic: %s, format: json, schema: {key: string, value: int64, at: timestamp(us)}, event_time: TIME}
operators:
  windows: {from: in, aggregate: {by: [key], window: {WINDOW}, compute: {rows: count(), total: sum(value)}}}
sinks:
  out: {from: windows, topic: %s, format: json}
`)
	return comparison{yaml: yaml, table: eventTime == noBound}
}

// correctedBacklog measures each kind of window on a backlog.
func correctedBacklog(ctx context.Context, b *fixture) error {
	readings := events.Readings{Keys: correctedKeys, PerSecond: correctedPerSecond}
	input, err := b.input(ctx, stream{"windowed", readings.Append}, b.rows)
	if err != nil {
		return err
	}
	for _, window := range []string{"tumbling: 1m", "tumbling: 10s", "hopping: {size: 5m, slide: 1m}", "session: 5s"} {
		if !strings.HasPrefix(window, b.load) {
			continue
		}
		corrected := readingWindows(noBound, window).millrace(ctx, b, window, input, b.rows, exactlyOnce, &outputChecker{b: b, table: true})
		final := readingWindows(withBound, window).millrace(ctx, b, "with out_of_order", input, b.rows, exactlyOnce, &outputChecker{b: b})
		final.profile = false
		if err := b.compare(corrected, final); err != nil {
			return err
		}
	}
	return nil
}

// correctedSteady measures steady input, with few keys and with about one key for each event of a second. The time
// is that of the worker, and of this process with the log and the producer.
func correctedSteady(ctx context.Context, b *fixture) error {
	for _, keys := range []int{100, correctedKeys} {
		var ratios []float64
		for range b.pairs {
			corrected, err := b.steadyCost(ctx, noBound, keys)
			if err != nil {
				return err
			}
			final, err := b.steadyCost(ctx, withBound, keys)
			if err != nil {
				return err
			}
			ratios = append(ratios, corrected/max(final, 1e-9))
		}
		b.report.Figures = append(b.report.Figures, figure{b.scenario, fmt.Sprintf("%d keys: processor time over that with out_of_order", keys), median(ratios)})
	}
	return nil
}

// steadyCost returns the processor seconds of an event.
func (b *fixture) steadyCost(ctx context.Context, eventTime string, keys int) (cost float64, err error) {
	readings := events.Readings{Keys: keys, PerSecond: correctedPerSecond}
	err = b.withTrial(ctx, readingWindows(eventTime, "tumbling: 10s"), readings.Append, func(t *trial) error {
		w := t.workers[0]
		if err := errors.Join(t.produce(ctx, 1), t.await(ctx, w, 1), t.feed(ctx, correctedPerSecond, b.steadyFor/2, nil)); err != nil {
			return err
		}
		before, here := w.usage(), cpuTime()
		if err := t.feed(ctx, correctedPerSecond, b.steadyFor, nil); err != nil {
			return err
		}
		u := w.since(before)
		cost = u.perEvent(u.cpuSeconds + (cpuTime() - here).Seconds())
		t.note(w, fmt.Sprintf("%d keys, event_time: %s: the worker's µs an event", keys, eventTime), 1e6*u.perEvent(u.cpuSeconds))
		return nil
	})
	return cost, err
}

// correctedAged compares the cost of an event after -keys results with its cost at first. Nearly every event has a
// result of its own.
func correctedAged(ctx context.Context, b *fixture) error {
	readings := events.Readings{Keys: correctedKeys, PerSecond: correctedKeys / 10}
	c := readingWindows(noBound, "tumbling: 1s")
	c.yaml += "options: {state_memory: 64MiB}\n"
	return b.withTrial(ctx, c, readings.Append, func(t *trial) error {
		w, sample := t.workers[0], b.keys/4 // long enough for several compactions
		var costs []float64
		for _, n := range []int{sample, b.keys + b.keys/10 - sample, sample} {
			if err := errors.Join(t.produce(ctx, 1), t.catchUp(ctx)); err != nil {
				return err
			}
			before := w.usage()
			if err := errors.Join(t.produce(ctx, n), t.catchUp(ctx), t.rest(ctx, w)); err != nil {
				return err
			}
			u := w.since(before)
			costs = append(costs, 1e6*u.perEvent(u.cpuSeconds))
		}
		t.note(w, "µs an event at first", costs[0])
		t.note(w, "µs an event at last", costs[2])
		t.note(w, "at last over at first", costs[2]/max(costs[0], 1e-9))
		t.note(w, "MiB resident at most", w.peakMiB())
		return nil
	})
}
