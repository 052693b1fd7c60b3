package dataflow

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/operators/columnar"
)

// testLanes returns the lanes of one group, in sources of the given sizes.
func testLanes(memory func() (used, limit int64), sources ...int) []*lane {
	g := &timeGroup{elsewhere: exchange.NoTimes, laggards: laggards{least: columnar.MinTime}}
	p := &pacer{memory: memory, queued: new(atomic.Int64), spilled: new(atomic.Bool), groups: []*timeGroup{g}, turns: 2}
	for _, splits := range sources {
		siblings := make([]*lane, splits)
		for i := range siblings {
			siblings[i] = &lane{pacer: p, groups: p.groups, siblings: siblings, mayIdle: true, turn: make(chan struct{}, 1), watermark: columnar.MinTime, lead: columnar.MaxTime}
		}
		g.lanes = append(g.lanes, siblings...)
	}
	return g.lanes
}

// TestIdleTarget: a partition whose last record was a day old delayed every result by a day.
func TestIdleTarget(t *testing.T) {
	const s = 1_000_000
	lanes := testLanes(nil, 3, 1)
	lanes[0].update(laneIdle, 1*s)
	for i, step := range []struct {
		lane      int
		status    laneStatus
		watermark int64
		nowMs     int64
		want      int64
	}{
		{1, laneQuiet, 500 * s, 0, columnar.MinTime}, // a sibling has not begun
		{2, laneBehind, 300 * s, 0, 300 * s},
		{3, laneBehind, 100 * s, 0, 300 * s}, // its own source counts first
		{2, laneIdle, 300 * s, 0, 500 * s},
		{1, laneIdle, 500 * s, 0, 100 * s}, // then the operator's other input
		{3, lanePaused, 100 * s, 9000, 100 * s},
		{3, laneIdle, 100 * s, 10_000, 500 * s}, // all are idle
		{2, laneIdle, 502 * s, 12_900, 502 * s}, // following the clock does not speed it up
		{2, laneIdle, 502 * s, 13_000, 503 * s},
		{3, laneQuiet, 504 * s, 60_000, 504 * s}, // a row stops the clock
		{3, laneIdle, 504 * s, 90_000, 504 * s},
		{3, laneReleased, 900 * s, 91_000, 900 * s}, // a file has ended
	} {
		lanes[step.lane].update(step.status, step.watermark)
		if got := lanes[0].idleTarget(time.UnixMilli(step.nowMs)); got != step.want {
			t.Fatalf("step %d: target %d, want %d", i, got, step.want)
		}
	}
}

// passes reports whether a split may deliver a batch now, which then takes it to the watermark to.
func passes(l *lane, to int64) bool {
	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	if !l.enter(l.watermark) && !l.await(canceled) {
		return false
	}
	l.leave()
	l.update(laneBehind, to)
	return true
}

func TestSplitsAheadWait(t *testing.T) {
	used := int64(0)
	lanes := testLanes(func() (int64, int64) { return used, 100 }, 2)
	fast, slow := lanes[0], lanes[1]
	fast.update(laneBehind, 0)
	for i, step := range []struct {
		used      int64
		status    laneStatus // of slow
		watermark int64
		want      bool // fast advances by 100
	}{
		{25, laneBehind, columnar.MinTime, true},
		{26, laneBehind, columnar.MinTime, false},
		{26, laneBehind, 0, true}, // it was one batch ahead
		{26, laneBehind, 0, false},
		{26, lanePaused, 0, true},
		{62, laneQuiet, 0, true},
		{64, laneQuiet, 0, false}, // half of the free memory has gone
		{64, laneIdle, 0, false},
		{64, laneEnded, 0, false},
		{64, laneReleased, 0, true},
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
	for status, want := range map[laneStatus]bool{laneBehind: false, laneQuiet: true, laneIdle: true, laneEnded: true} {
		for _, used := range []int64{10, 200} {
			lanes := testLanes(func() (int64, int64) { return used, 100 }, 2)
			lanes[0].pacer.spilled.Store(true)
			lanes[0].update(laneBehind, 50)
			lanes[1].update(status, 0)
			if got := passes(lanes[0], 60); got != want {
				t.Errorf("beside a split of status %d, with %d in use: passes is %t", status, used, got)
			}
		}
	}
}

func TestMaxSkew(t *testing.T) {
	lanes := testLanes(func() (int64, int64) { return 0, 100 }, 2)
	lanes[0].pacer.maxSkew = 50
	for status, want := range map[laneStatus]bool{laneBehind: false, laneQuiet: false, laneIdle: true, lanePaused: true, laneEnded: true} {
		lanes[0].update(laneBehind, 51)
		lanes[1].update(status, 0)
		if got := passes(lanes[0], 51); got != want {
			t.Errorf("beside a split of status %d: passes is %t", status, got)
		}
	}
}
