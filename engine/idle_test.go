package engine

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// testLanes returns the lanes of one group, in sources of the given sizes.
func testLanes(memory func() (used, limit int64), sources ...int) []*lane {
	g := &timeGroup{laggards: laggards{least: columnar.MinTime}}
	p := &pacer{memory: memory, queued: new(atomic.Int64), groups: []*timeGroup{g}, turns: 2}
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

func TestQuietInputHoldsNoWindow(t *testing.T) {
	const hour = 3600_000_000
	j := newMemJob(t, `
sources:
  busy: {busy: {}, event_time: {field: at, idle: never}}
  quiet: {quiet: {}, event_time: {field: at, idle: 1s}}
operators:
  hours: {from: [busy, quiet], aggregate: {window: {tumbling: 1h}, compute: {total: sum(value)}}}
  totals: {from: hours, map: {total: total}}
sinks:
  out: {from: totals, keep: {}}
`, map[string]*memSource{
		"busy":  {open: true, step: 5, splits: [][]memRow{{{"a", 2, 20 * hour}, {"a", 4, 22 * hour}}}},
		"quiet": {open: true, step: 5, splits: [][]memRow{{{"a", 1, hour}}, nil}},
	})
	j.want(j.run(2)["out"], "1", "2")
}
