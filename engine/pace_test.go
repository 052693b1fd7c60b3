package engine

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators/columnar"
)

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

const hourlyKeys = `
options: {state_memory: 8MiB}
sources:
  days: {days: {}, event_time: at}
operators:
  hours: {from: days, aggregate: {by: [key], window: {tumbling: 1h}, compute: {n: count()}}}
  some: {from: hours, filter: key == "0"}
  short: {from: some, map: {n: n}}
sinks:
  out: {from: short, keep: {}}
  late: {from: hours.late, keep: {}}
`

// dayOfKeys returns a day's rows, each with a key of its own.
func dayOfKeys(day, rows int) (all []memRow) {
	for n := range rows {
		all = append(all, memRow{fmt.Sprint(n), 1, int64(day*86400+n*86400/rows) * 1_000_000})
	}
	return all
}

// TestBackfill: all daily files were read at once, and their open windows used up the state's memory.
func TestBackfill(t *testing.T) {
	for _, test := range []struct{ days, rows, runs int }{{8, 24_000, 1}, {150, 1000, 1}, {12, 12_000, 12}} {
		days := &memSource{step: 1000}
		j := newMemJob(t, hourlyKeys, map[string]*memSource{"days": days})
		results := 0
		for day := range test.days {
			days.splits = append(days.splits, dayOfKeys(day, test.rows))
			if (day+1)%(test.days/test.runs) == 0 {
				got := j.run(0)
				results += len(got["out"])
				j.want(got["late"])
			}
		}
		if results != test.days {
			t.Errorf("%+v: %d results", test, results)
		}
	}
}

// TestEndedSplitKeepsItsHold: a file that had not grown in one run let the others close its
// windows, so its rows of the next run were late.
func TestEndedSplitKeepsItsHold(t *testing.T) {
	day := dayOfKeys(0, 240)
	days := &memSource{step: 1}
	j := newMemJob(t, strings.Replace(hourlyKeys, "{state_memory", "{epoch_max: 5ms, state_memory", 1), map[string]*memSource{"days": days})
	for _, lengths := range [][2]int{{5, 5}, {5, 240}, {240, 240}} {
		days.splits = [][]memRow{day[:lengths[0]], day[:lengths[1]]}
		j.want(j.run(0)["late"])
	}
}
