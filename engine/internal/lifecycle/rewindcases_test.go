package lifecycle

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
)

// These cases of a rewind are beyond the model: input that is gone, and exactly which results are written again.

// The operators of a meter's pipeline.
const (
	perMinute = "aggregate: {by: [k], window: {tumbling: 1m, lateness: 0s}, compute: {n: sum(v)}}"
	total     = "aggregate: {by: [k], compute: {n: sum(v)}}"
	stateless = "map: {n: v}"
)

// A meter is a pipeline over a topic whose first partition gets a row every ten seconds. The second stays quiet.
type meter struct {
	*world
	t                          *testing.T
	operator, start, valueType string
	rows                       int
	disk                       *vfstest.Mem
	policy                     engine.StatePolicy
	handler                    slog.Handler
}

func withMeter(t *testing.T, operator string, do func(*meter)) {
	t.Parallel()
	if v := inWorld(t, scenario{pipeline: pipeline{tasks: 1}}, func(w *world) {
		check(w.client.CreateTopics(w.ctx, client.TopicSpec{Name: "in", Partitions: 2}))
		do(&meter{world: w, t: t, operator: operator, start: "earliest", valueType: "int64", disk: vfstest.NewMem(), handler: slog.DiscardHandler})
	}); v != nil {
		t.Fatal(v.detail)
	}
}

func minute(n int) time.Time { return origin.Add(time.Duration(n) * time.Minute) }

// writeUntil writes the rows before a minute.
func (m *meter) writeUntil(minute int) { m.writeRows(6 * minute) }

// closeUntil also writes the row that closes the last window. The next stays open while the topic is idle.
func (m *meter) closeUntil(minute int) { m.writeRows(6*minute + 1) }

func (m *meter) writeRows(count int) {
	for ; m.rows < count; m.rows++ {
		at := origin.Add(time.Duration(m.rows) * 10 * time.Second)
		check(m.producer.Append("in", 0, at.UnixMilli(), []byte("a"), fmt.Appendf(nil, `{"k":"a","v":1,"at":%d}`, at.UnixMilli())))
		check(m.producer.Flush(m.ctx))
	}
}

func (m *meter) options() engine.Options {
	text := fmt.Sprintf(`pipeline: p
options: {state_partitions: 2, uncommitted_max_bytes: 64KiB}
sources:
  in: {topic: {name: in, start: %s, changes: true}, schema: {k: string, v: %s, at: timestamp(ms)}, event_time: {field: at, out_of_order: 0s, idle: 1s, on_silence: advance, max_ahead: unlimited}}
operators:
  op: {from: in, %s}
sinks:
  out: {from: op, topic: out}
`, m.start, m.valueType, m.operator)
	return engine.Options{
		Graph: must(dsl.Parse("p.yaml", []byte(text), dsl.Catalog{})), Cluster: m.client.Cluster(),
		FS: vfstest.NewMem(), StateDir: "state", Logger: slog.New(m.handler), State: new(m.policy),
	}
}

// running calls do while a worker runs, and returns the worker's error. It has caught up before and after.
func (m *meter) running(do func()) error {
	o := m.options()
	o.FS = m.disk
	p := must(engine.Open(o))
	defer p.Close()
	ctx, stop := context.WithCancel(m.ctx)
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }()
	defer stop()
	time.Sleep(2 * quietTime)
	do()
	time.Sleep(2 * quietTime)
	stop()
	return <-done
}

func (m *meter) run() { check(m.running(func() {})) }

func (m *meter) rewind(to time.Time) error {
	if _, err := engine.PlanRewind(m.ctx, m.options(), to); err != nil {
		return err
	}
	return engine.Rewind(m.ctx, m.options(), to, engine.PauseInfo{})
}

// results returns each result's n, after its window's minute if it has one; a delete is "-".
func (m *meter) results() (all []string) {
	for _, record := range m.readTopic("out") {
		var r struct {
			N     int
			Start time.Time `json:"window_start"`
		}
		switch {
		case record.value == nil:
			all = append(all, "-")
		case json.Unmarshal(record.value, &r) == nil && r.Start.IsZero():
			all = append(all, fmt.Sprint(r.N))
		default:
			all = append(all, fmt.Sprintf("%d:%d", r.Start.Minute(), r.N))
		}
	}
	return all
}

// again rewinds and runs the pipeline, and checks the results that this adds.
func (m *meter) again(to time.Time, want string) {
	m.t.Helper()
	had := len(m.results())
	check(m.rewind(to))
	m.run()
	if got := strings.Join(m.results()[had:], " "); got != want {
		m.t.Errorf("after a rewind to %v the pipeline wrote %q, want %q", to, got, want)
	}
}

// refused checks that a rewind fails, and moves nothing.
func (m *meter) refused(to time.Time, why string) {
	m.t.Helper()
	before := must(m.client.FetchOffsets(m.ctx, "p", true))
	_, planned := engine.PlanRewind(m.ctx, m.options(), to)
	for _, err := range []error{planned, engine.Rewind(m.ctx, m.options(), to, engine.PauseInfo{})} {
		if err == nil || !strings.Contains(err.Error(), why) {
			m.t.Errorf("a rewind to %v returned %v, want %q", to, err, why)
		}
	}
	if after := must(m.client.FetchOffsets(m.ctx, "p", true)); !maps.Equal(before, after) {
		m.t.Errorf("a refused rewind moved the offsets from %v to %v", before, after)
	}
}

func (m *meter) trim(before int) {
	check(m.client.DeleteRecords(m.ctx, client.TopicPartition{Topic: "in"}, int64(6*before)))
}

func TestRewindWritesWholeWindowsFromItsTime(t *testing.T) {
	withMeter(t, perMinute, func(m *meter) {
		m.closeUntil(6)
		m.run()
		m.again(minute(3).Add(30*time.Second), "3:6 4:6 5:6")
		m.again(minute(6), "")
		m.refused(time.Now().Add(time.Second), "in the future")
	})
}

// A window got a zone, and the rewind that a warning advised wrote the past on UTC's grid again.
func TestRewindMovesWindowsToTheirZone(t *testing.T) {
	const (
		utc   = "aggregate: {by: [k], window: {tumbling: 4m, lateness: 0s}, compute: {n: sum(v)}}"
		india = "aggregate: {by: [k], window: {tumbling: 4m, lateness: 0s, zone: Asia/Kolkata}, compute: {n: sum(v)}}"
	)
	for name, try := range map[string]func(*meter){
		"with the edit": func(m *meter) { m.again(time.Time{}, "58:12 2:24 6:24 10:24") },
		"after a run": func(m *meter) {
			m.run()
			m.again(minute(5), "4:24 8:12 10:24")
			m.again(time.Time{}, "58:12 2:24 6:24 10:24")
			m.again(minute(5), "2:24 6:24 10:24")
		},
		"killed at each step": func(m *meter) {
			m.run()
			had := len(m.results())
			for step := 1; len(m.results()) == had; step++ {
				link, o := newLink(m.log.Session(log.SessionOptions{})), m.options()
				o.Cluster = link
				if rewindUntil(m.ctx, o, time.Time{}, link, step) == nil && step == 1 {
					m.t.Error("no attempt was killed")
				}
				check(engine.Resume(m.ctx, m.client.Cluster(), "p"))
				m.run()
			}
			if got := strings.Join(m.results()[had:], " "); got != "58:12 2:24 6:24 10:24" {
				m.t.Errorf("the results after the rewind are %s", got)
			}
		},
		"not if input is gone": func(m *meter) {
			m.run()
			m.trim(1)
			m.policy.AcceptGap = true
			m.again(time.Time{}, "4:24 8:12 10:24")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withMeter(t, utc, func(m *meter) {
				m.closeUntil(4)
				m.run()
				m.operator = india
				m.closeUntil(14)
				try(m)
			})
		})
	}
}

func TestRewindNeedsOnlyWhatWindowsReach(t *testing.T) {
	withMeter(t, perMinute, func(m *meter) {
		m.closeUntil(6)
		m.run()
		m.trim(2)
		m.refused(minute(1), "in/0 before offset 12")
		m.refused(time.Time{}, "the earliest time to which a rewind works is 1999-12-31T00:02:01Z (a rewind goes by the timestamps")
		m.again(minute(4), "4:6 5:6")
		m.again(minute(2).Add(time.Second), "2:6 3:6 4:6 5:6")
	})
}

func TestRewindWithoutStateNeedsOnlyLaterInput(t *testing.T) {
	withMeter(t, stateless, func(m *meter) {
		m.writeUntil(2)
		m.run()
		m.trim(1)
		m.refused(minute(0), "no record from before that time")
		m.refused(minute(1).Add(40*time.Second), "no rewind point before that time") // one commit has read all input
		m.again(time.Time{}, "1 1 1 1 1 1")
	})
}

func TestRewindOfTotalsNeedsAllInput(t *testing.T) {
	withMeter(t, total, func(m *meter) {
		m.writeUntil(3)
		m.run()
		m.again(minute(1), "6 18")
		m.again(time.Time{}, "- 18")
		m.trim(1)
		m.refused(minute(2), "up to 1999-12-31T00:00:50Z; the state of op needs those rows")
		o := m.options()
		o.State = &engine.StatePolicy{AcceptGap: true}
		check(engine.Rewind(m.ctx, o, minute(2), engine.PauseInfo{}))
		if m.run(); !slices.Equal(m.results()[5:], []string{"6", "12"}) {
			t.Errorf("without the first minute the totals are %v", m.results())
		}
	})
}

func TestRewindNoticesCompaction(t *testing.T) {
	withMeter(t, total, func(m *meter) {
		m.configure("in", "segment.ms", "1000")
		m.configure("in", "min.compaction.lag.ms", "999999999")
		m.configure("in", "cleanup.policy", "compact")
		m.writeUntil(1)
		m.run()
		m.writeUntil(2)
		m.run()
		m.again(minute(1), "6 12")
		m.configure("in", "min.compaction.lag.ms", "0")
		for range 60 {
			if time.Sleep(10 * time.Second); len(m.readTopic("in")) < m.rows {
				break
			}
		}
		m.refused(minute(1), "compaction has removed records")
	})
}

func TestRewindGainsNoRowFromBeforeTheStart(t *testing.T) {
	withMeter(t, total, func(m *meter) {
		m.start = "latest"
		m.writeUntil(2)
		m.run()
		m.writeUntil(4)
		m.run()
		m.trim(1)
		m.again(minute(3), "6 12")
		m.again(time.Time{}, "- 12")
	})
}

func TestRewindWithAnEditedFile(t *testing.T) {
	withMeter(t, perMinute, func(m *meter) {
		m.closeUntil(6)
		check(m.running(func() {
			m.operator = strings.NewReplacer("sum(v)", "sum(2 * v)", "1m", "2m").Replace(perMinute)
			m.refused(minute(3), "deploy the file and then rewind")
		}))
		if !must(engine.PlanRewind(m.ctx, m.options(), minute(3))).Edited {
			t.Error("the plan does not mention the edit")
		}
		m.again(minute(3), "2:24 4:24")
	})
}

func TestRewindLeavesAPause(t *testing.T) {
	withMeter(t, total, func(m *meter) {
		m.writeUntil(2)
		check(m.running(func() {
			check(engine.Pause(m.ctx, m.client.Cluster(), "p", engine.PauseInfo{}))
			check(m.rewind(minute(1)))
			if time.Sleep(4 * quietTime); !slices.Equal(m.results(), []string{"12"}) {
				t.Errorf("a paused pipeline has written %v", m.results())
			}
			check(engine.Resume(m.ctx, m.client.Cluster(), "p"))
		}))
		if !slices.Equal(m.results(), []string{"12", "6", "12"}) {
			t.Errorf("after the pause the totals are %v", m.results())
		}
	})
}

// A rewind whose state needs several transactions is killed at one step after another. It used to leave a part of the
// state, on which no worker could start.
func TestInterruptedRewindChangesAllOrNothing(t *testing.T) {
	withMeter(t, total, func(m *meter) {
		const keys = 200
		for i := range 2 * keys {
			at := minute(i / keys).UnixMilli()
			check(m.producer.Append("in", 0, at, nil, fmt.Appendf(nil, `{"k":"%01000d","v":1,"at":%d}`, i%keys, at)))
		}
		check(m.producer.Flush(m.ctx))
		m.run()
		had := len(m.results())
		for step := 1; len(m.results()) == had; step++ {
			link, o := newLink(m.log.Session(log.SessionOptions{})), m.options()
			o.Cluster = link
			if rewindUntil(m.ctx, o, minute(1), link, step) == nil && step == 1 {
				t.Error("no attempt was killed")
			}
			time.Sleep(quietTime) // a plan does not wait for the markers of a commit that the killed rewind has left under way
			if states := must(engine.PlanState(m.ctx, m.options())); states[0].Fate != engine.StateKept || states[0].Entries != keys {
				t.Errorf("after step %d the plan is %+v", step, states)
			}
			check(engine.Resume(m.ctx, m.client.Cluster(), "p"))
			m.run()
		}
		if got, want := strings.Join(m.results()[had:], " "), strings.Repeat("1 ", keys)+strings.Repeat("2 ", keys-1)+"2"; got != want {
			t.Errorf("the results after the rewind are %s", got)
		}
	})
}
