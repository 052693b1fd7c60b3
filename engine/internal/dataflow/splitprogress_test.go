package dataflow

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// testSplits returns the splits of one group, in sources of the given sizes.
func testSplits(memory func() (used, limit int64), sources ...int) []*splitProgress {
	a := &aligner{budget: memory, option: 100, queued: new(atomic.Int64), spilled: new(atomic.Bool), turns: 2, sources: map[*dsl.Node]*timeSource{}}
	nodes, set := make([]*dsl.Node, len(sources)), map[*dsl.Node]bool{}
	for i := range nodes {
		nodes[i] = &dsl.Node{EventTime: &dsl.EventTime{Idle: 30 * time.Second}}
		set[nodes[i]] = true
	}
	g := a.addGroup(set, nil)
	for i, splits := range sources {
		for range splits {
			a.track(a.sources[nodes[i]], false, splitBehind, columnar.MinTime)
		}
	}
	return g.tracked
}

// passes reports whether a split may deliver a batch now, which then takes it to the watermark to.
func passes(sp *splitProgress, to int64) bool {
	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	if !sp.enter(sp.watermark) && !sp.await(canceled) {
		return false
	}
	sp.leave()
	sp.update(splitBehind, to)
	return true
}

func TestSplitsAheadWait(t *testing.T) {
	used := int64(0)
	tracked := testSplits(func() (int64, int64) { return used, 100 }, 2)
	fast, slow := tracked[0], tracked[1]
	fast.update(splitBehind, 0)
	for i, step := range []struct {
		used      int64
		status    splitStatus // of slow
		watermark int64
		want      bool // fast advances by 100
	}{
		{25, splitBehind, columnar.MinTime, true},
		{26, splitBehind, columnar.MinTime, false},
		{26, splitBehind, 0, true}, // it was one batch ahead
		{26, splitBehind, 0, false},
		{26, splitPaused, 0, true},
		{62, splitQuiet, 0, true},
		{64, splitQuiet, 0, false}, // half of the free memory has gone
		{64, splitIdle, 0, false},
		{64, splitEnded, 0, false},
		{64, splitReleased, 0, true},
	} {
		used = step.used
		slow.update(step.status, step.watermark)
		if got := passes(fast, fast.watermark+100); got != step.want {
			t.Fatalf("step %d: passes is %t", i, got)
		}
	}
}

// A worker's budget follows its machine. Splits must not read ahead until they have filled a quarter of it.
func TestLargerBudgetLetsNoSplitFurtherAhead(t *testing.T) {
	for used, want := range map[int64]bool{25: true, 26: false} {
		tracked := testSplits(func() (int64, int64) { return used, 10_000 }, 2)
		tracked[0].update(splitBehind, 50)
		if got := passes(tracked[0], 60); got != want {
			t.Errorf("with %d bytes of state, passes is %t", used, got)
		}
	}
}

// State that spills keeps the memory full, and a wait for idle splits would allow one batch a second.
func TestSpilledStateWaitsOnlyForBacklogs(t *testing.T) {
	for status, want := range map[splitStatus]bool{splitBehind: false, splitQuiet: true, splitIdle: true, splitEnded: true} {
		for _, used := range []int64{10, 200} {
			tracked := testSplits(func() (int64, int64) { return used, 100 }, 2)
			tracked[0].aligner.spilled.Store(true)
			tracked[0].update(splitBehind, 50)
			tracked[1].update(status, 0)
			if got := passes(tracked[0], 60); got != want {
				t.Errorf("beside a split of status %d, with %d in use: passes is %t", status, used, got)
			}
		}
	}
}

func TestMaxSkew(t *testing.T) {
	tracked := testSplits(func() (int64, int64) { return 0, 100 }, 2)
	tracked[0].aligner.maxSkew = 50
	for status, want := range map[splitStatus]bool{splitBehind: false, splitQuiet: false, splitIdle: true, splitPaused: true, splitEnded: true} {
		tracked[0].update(splitBehind, 51)
		tracked[1].update(status, 0)
		if got := passes(tracked[0], 51); got != want {
			t.Errorf("beside a split of status %d: passes is %t", status, got)
		}
	}
}
