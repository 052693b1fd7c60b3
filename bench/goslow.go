package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace"
)

const (
	slowRows = 60_000
	slowCall = 20 * time.Millisecond
	// slowGap is the longest that slow code may go without a commit.
	slowGap = 10 * time.Second
)

const slowSource = `
pipeline: %s
sources:
  in: {topic: %s, schema: {n: int64}}
`

var slowScenario = scenario{"go_slow", goSlow}

func init() {
	scenarios = append(scenarios, slowScenario)
	type row struct{ N int64 }
	millrace.Keyed("go_slow", func(struct{}) millrace.Process[row, int64, row] {
		return millrace.Process[row, int64, row]{Row: func(k *millrace.Key[int64, row], r row) error {
			time.Sleep(slowCall)
			k.State++
			k.Emit(r)
			return nil
		}}
	})
	millrace.Func("go_slow", func(n int64) int64 {
		time.Sleep(slowCall)
		return n
	})
	millrace.Sink("go_slow", func(struct{}) (millrace.Writer[row], error) {
		return millrace.Writer[row]{Write: func(ctx context.Context, batch []millrace.Change[row]) error {
			select {
			case <-time.After(time.Duration(len(batch)) * slowCall):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}}, nil
	})
}

// goSlow measures how often slow code commits at the beginning of a backlog.
func goSlow(ctx context.Context, b *fixture) error {
	if b.twin != nil { // which may commit nothing for minutes
		return nil
	}
	const toTopic = "\nsinks: {out: {from: slow, topic: %s}}\n"
	for _, code := range []struct{ name, nodes string }{
		{"operator", "operators: {slow: {from: in, go_slow: {by: {k: n %% 100}, expire: never}}}" + toTopic},
		{"function", "operators: {slow: {from: in, map: {n: go_slow(n)}}}" + toTopic},
		{"sink", "sinks: {slow: {from: in, go_slow: {}}} # not to %s\n"},
	} {
		for _, workers := range []int{1, 2} {
			side := code.name + ", " + workersName(workers)
			first, longest, err := b.commitGaps(ctx, slowSource+code.nodes, workers)
			if err != nil {
				return fmt.Errorf("%s: %w", side, err)
			}
			b.report.Figures = append(b.report.Figures,
				figure{b.scenario, "seconds to the first commit, " + side, first.Seconds()},
				figure{b.scenario, "seconds between commits at most, " + side, longest.Seconds()})
		}
	}
	return nil
}

// commitGaps gives running workers a backlog. It returns the time until their first commit of results, and the longest time between two.
func (b *fixture) commitGaps(ctx context.Context, yaml string, workers int) (first, longest time.Duration, err error) {
	rows, period := slowRows, 2*slowGap
	if b.quick {
		rows, period = 20, 0
	}
	c, err := b.startCrew(ctx, yaml, workers, partitions, 16)
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, c.stop()) }()
	began := time.Now()
	numbers := stream{"numbers", func(b []byte, i int) []byte { return fmt.Appendf(b, `{"n":%d}`, i) }}
	if err := numbers.write(ctx, b.client, c.input, rows); err != nil {
		return 0, 0, err
	}
	last := began
	var written, backlog int64
	err = c.await(ctx, func() bool {
		nowWritten, nowBacklog := c.results()
		if nowBacklog < backlog || nowWritten > written && nowBacklog == 0 {
			if first == 0 {
				first = time.Since(began)
			} else {
				longest = max(longest, time.Since(last))
			}
			last = time.Now()
		}
		written, backlog = nowWritten, nowBacklog
		return first > 0 && last.Sub(began) >= period || !b.quick && time.Since(last) > slowGap
	})
	if err == nil && !b.quick && time.Since(last) > slowGap {
		err = fmt.Errorf("no commit for %v", slowGap)
	}
	return first, longest, err
}

// results returns the committed rows of all sinks, and the bytes that wait for a delivery.
func (c *crew) results() (written, backlog int64) {
	for _, p := range c.workers {
		stats := p.Stats()
		written += stats.RowsWritten
		for _, n := range stats.Nodes {
			backlog += max(n.Remote.BacklogBytes, 0)
		}
	}
	return written, backlog
}
