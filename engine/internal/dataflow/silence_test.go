package dataflow

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// idleCase is a change of one of four splits, of which the last has a source of its own. Event times are in seconds.
type idleCase struct {
	atMs          int64
	split         int
	status        splitStatus
	watermark     int64
	target, clock int64 // of split 0, which is idle; 0 for none
}

func playIdle(t *testing.T, waits bool, steps []idleCase) {
	synctest.Test(t, func(t *testing.T) {
		began, tracked := time.Now(), testSplits(nil, 3, 1)
		tracked[0].source.waits = waits
		tracked[0].update(splitIdle, columnar.MinTime)
		for i, step := range steps {
			time.Sleep(time.Duration(step.atMs)*time.Millisecond - time.Since(began))
			tracked[step.split].update(step.status, step.watermark*1e6)
			target := max(0, tracked[0].idleTarget(time.Now())/1e6)
			clock := max(0, tracked[0].source.clock(time.Now())/1e6)
			if target != step.target || clock != step.clock {
				t.Fatalf("step %d: target %d and clock %d, want %d and %d", i, target, clock, step.target, step.clock)
			}
		}
	})
}

// A partition whose last record was a day old delayed every result by a day.
func TestIdleTarget(t *testing.T) {
	playIdle(t, false, []idleCase{
		{0, 1, splitQuiet, 500, 0, 0}, // a sibling has not begun
		{0, 2, splitBehind, 300, 300, 0},
		{0, 3, splitBehind, 100, 300, 0}, // its own source counts first
		{0, 2, splitIdle, 300, 500, 0},
		{0, 1, splitIdle, 500, 100, 0}, // then the operator's other input
		{9000, 3, splitPaused, 100, 100, 0},
		{10_000, 3, splitIdle, 100, 500, 500}, // all are idle
		{12_400, 2, splitIdle, 502, 502, 502}, // following the clock does not speed it up
		{59_000, 2, splitIdle, 502, 502, 549}, // the clock alone moves nothing
		{60_000, 3, splitQuiet, 504, 502, 0},  // a row stops it, and the others get time to resume
		{90_000, 3, splitQuiet, 504, 504, 0},
		{90_000, 3, splitIdle, 504, 504, 504},
		{91_000, 3, splitReleased, 900, 900, 900}, // a file has ended
	})
}

func TestIdleTargetOfASourceThatWaits(t *testing.T) {
	playIdle(t, true, []idleCase{
		{0, 3, splitQuiet, 900, 0, 0},
		{0, 1, splitQuiet, 500, 0, 0},
		{0, 2, splitBehind, 300, 0, 0},
		{31_000, 1, splitIdle, 500, 300, 0},
		{32_000, 2, splitIdle, 300, 500, 0}, // not the other source
		{33_000, 3, splitIdle, 900, 500, 0}, // nor the clock
		{40_000, 1, splitQuiet, 600, 500, 0},
		{69_000, 1, splitQuiet, 700, 500, 0},
		{71_000, 1, splitQuiet, 800, 600, 0},
	})
}
