package dataflow

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/operators/columnar"
)

// testSplits returns the splits of one group, in sources of the given sizes.
func testSplits(memory func() (used, limit int64), sources ...int) []*splitProgress {
	g := &timeGroup{elsewhere: exchange.NoTimes, laggards: laggards{least: columnar.MinTime}}
	a := &aligner{memory: memory, queued: new(atomic.Int64), spilled: new(atomic.Bool), groups: []*timeGroup{g}, turns: 2}
	for _, splits := range sources {
		siblings := make([]*splitProgress, splits)
		for i := range siblings {
			siblings[i] = &splitProgress{aligner: a, groups: a.groups, siblings: siblings, mayIdle: true, turn: make(chan struct{}, 1), watermark: columnar.MinTime, lead: columnar.MaxTime}
		}
		g.tracked = append(g.tracked, siblings...)
	}
	return g.tracked
}

// TestIdleTarget: a partition whose last record was a day old delayed every result by a day.
func TestIdleTarget(t *testing.T) {
	const s = 1_000_000
	tracked := testSplits(nil, 3, 1)
	tracked[0].update(splitIdle, 1*s)
	for i, step := range []struct {
		splitProgress int
		status        splitStatus
		watermark     int64
		nowMs         int64
		want          int64
	}{
		{1, splitQuiet, 500 * s, 0, columnar.MinTime}, // a sibling has not begun
		{2, splitBehind, 300 * s, 0, 300 * s},
		{3, splitBehind, 100 * s, 0, 300 * s}, // its own source counts first
		{2, splitIdle, 300 * s, 0, 500 * s},
		{1, splitIdle, 500 * s, 0, 100 * s}, // then the operator's other input
		{3, splitPaused, 100 * s, 9000, 100 * s},
		{3, splitIdle, 100 * s, 10_000, 500 * s}, // all are idle
		{2, splitIdle, 502 * s, 12_900, 502 * s}, // following the clock does not speed it up
		{2, splitIdle, 502 * s, 13_000, 503 * s},
		{3, splitQuiet, 504 * s, 60_000, 504 * s}, // a row stops the clock
		{3, splitIdle, 504 * s, 90_000, 504 * s},
		{3, splitReleased, 900 * s, 91_000, 900 * s}, // a file has ended
	} {
		tracked[step.splitProgress].update(step.status, step.watermark)
		if got := tracked[0].idleTarget(time.UnixMilli(step.nowMs)); got != step.want {
			t.Fatalf("step %d: target %d, want %d", i, got, step.want)
		}
	}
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
