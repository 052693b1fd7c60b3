package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/bench/internal/events"
	"github.com/millrace/millrace/engine"
)

const copyOrdersYAML = `
pipeline: %s
sources:
  orders: {topic: %s, schema: {n: int64}}
sinks:
  out: {from: orders, topic: %s}
`

const answerOrdersYAML = `
pipeline: %s
sources:
  orders: {topic: %s, schema: {n: int64}}
operators:
  answers: {from: orders, go_append: {by: {k: n %% 12}, expire: 24h}}
sinks:
  out: {from: answers, topic: %s}
`

const listsYAML = `
pipeline: %s
options: {state_memory: MEMORY}
sources:
  in:
    topic: %s
    schema: {n: int64, k: int64, at: timestamp(ms)}
    EVENT_TIME
operators:
  some: {from: in, filter: n >= 0}
  lists: {from: some, go_append: {by: [k], expire: 24h}}
sinks:
  out: {from: lists, topic: %s}
`

const (
	listRows      = 20_000
	listMemoryMiB = 16
)

var serviceScenarios = []scenario{{"go_service_answer", goAnswer}, {"go_service_lists", goLists}}

// appended is the result for row N. Middle is the N of the list's middle element, which shows that the list was kept.
type appended struct{ N, Length, Middle int64 }

func init() {
	scenarios = append(scenarios, serviceScenarios...)
	type row struct{ N int64 }
	type element struct {
		N  int64
		At time.Time
	}
	type list struct{ Elements []element }
	millrace.Keyed("go_append", func(struct{}) millrace.Process[row, list, appended] {
		return millrace.Process[row, list, appended]{CacheState: true, Row: func(k *millrace.Key[list, appended], r row) error {
			k.State.Elements = append(k.State.Elements, element{r.N, k.Time()})
			length := len(k.State.Elements)
			k.Emit(appended{r.N, int64(length), k.State.Elements[length/2].N})
			return nil
		}}
	})
}

// goAnswer compares the latency of a keyed operator without event time with that of a copy, while most partitions are silent.
func goAnswer(ctx context.Context, b *fixture) error {
	copied, err := b.medianAnswer(ctx, "a copy", copyOrdersYAML)
	if err != nil {
		return err
	}
	answered, err := b.medianAnswer(ctx, "Keyed", answerOrdersYAML)
	if err != nil {
		return err
	}
	b.report.Figures = append(b.report.Figures, figure{b.scenario, "p50 of Keyed over that of a copy", float64(answered) / float64(copied)})
	return nil
}

// medianAnswer sends one order a second to 12 partitions in turn, and returns the median time until its result.
func (b *fixture) medianAnswer(ctx context.Context, side, yaml string) (_ time.Duration, err error) {
	orders := 60
	if b.quick {
		orders = 3
	}
	c, err := b.startCrew(ctx, yaml, 1, 12, 16)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, c.stop()) }()
	if err := c.await(ctx, func() bool { return c.workers[0].Stats().Status == engine.StatusRunning }); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(orders)*time.Second+dueLimit)
	defer cancel()
	if err := b.latency(ctx, b.addr, side, c.input, c.output, orders, 1); err != nil {
		return 0, err
	}
	return b.report.Latencies[len(b.report.Latencies)-1].P50, nil
}

// goLists compares a few long lists in state with many short ones.
func goLists(ctx context.Context, b *fixture) error {
	for _, order := range []struct{ name, setting string }{
		{"no event time", ""},
		{"event time", "event_time: {field: at, out_of_order: 1s, idle: never, max_ahead: unlimited}"},
	} {
		yaml := strings.NewReplacer("EVENT_TIME", order.setting, "MEMORY", fmt.Sprint(listMemoryMiB, "MiB")).Replace(listsYAML)
		long, short := &lists{keys: 2}, &lists{keys: 1000}
		var sides []side
		for _, l := range []*lists{long, short} {
			s, err := l.side(ctx, b, order.name, yaml)
			if err != nil {
				return err
			}
			s.profile = l == long
			sides = append(sides, s)
		}
		first := len(b.report.Results)
		if err := b.compare(sides...); err != nil {
			return err
		}
		b.report.Figures = append(b.report.Figures,
			figure{b.scenario, "processor time of 2 keys over 1000, " + order.name, 1 / median(b.report.Results[first].Ratio)},
			figure{b.scenario, "MiB of state at most with 2 keys, " + order.name, float64(long.peakBytes) / (1 << 20)})
	}
	return nil
}

// lists appends listRows rows to the lists of some keys.
type lists struct {
	keys      int64 // a multiple of partitions, so that a key's rows are in one of them
	peakBytes int64 // of the state after an epoch
}

func (l *lists) side(ctx context.Context, b *fixture, name, yaml string) (side, error) {
	input, err := b.input(ctx, stream{fmt.Sprint("lists", l.keys), l.event}, listRows+partitions)
	c := comparison{yaml: yaml, moreRows: partitions, pending: l.pending}
	return b.writing(ctx, fmt.Sprintf("%d keys, %s", l.keys, name), listRows,
		func(out string) error { return b.millrace(ctx, c, input, out, listRows, exactlyOnce) },
		func(out string) error { return l.check(ctx, b, out) }), err
}

// event appends row i. Those from listRows on only move the watermark past the others.
func (l *lists) event(b []byte, i int) []byte {
	if i >= listRows {
		return fmt.Appendf(b, `{"n":-1,"k":0,"at":%d}`, events.TimeMs(i)+time.Minute.Milliseconds())
	}
	return fmt.Appendf(b, `{"n":%d,"k":%d,"at":%d}`, i, int64(i)%l.keys, events.TimeMs(i))
}

// pending notes the size of the state, and reports whether results are missing.
func (l *lists) pending(stats engine.Stats) bool {
	for _, node := range stats.Nodes {
		l.peakBytes = max(l.peakBytes, node.StateBytes)
	}
	return stats.RowsOut+stats.Late+stats.Errors < listRows
}

// check verifies the size of the state and every result, and deletes the topic.
func (l *lists) check(ctx context.Context, b *fixture, topic string) error {
	if l.peakBytes > listMemoryMiB<<20 {
		return fmt.Errorf("the state took %d bytes, more than state_memory", l.peakBytes)
	}
	seen := map[int64]bool{}
	err := b.eachRecord(ctx, topic, func(_, value []byte) error {
		var got appended
		if err := json.Unmarshal(value, &got); err != nil {
			return err
		}
		length := got.N/l.keys + 1
		want := appended{got.N, length, length/2*l.keys + got.N%l.keys}
		if got != want || seen[got.N] {
			return fmt.Errorf("got %s, want %+v once", value, want)
		}
		seen[got.N] = true
		return nil
	})
	if err != nil {
		return err
	}
	if len(seen) != listRows {
		return fmt.Errorf("%d results, want %d", len(seen), listRows)
	}
	return b.client.DeleteTopics(ctx, topic)
}
