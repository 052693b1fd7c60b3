package engine

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

func TestWatermarkIgnoresBatchBoundaries(t *testing.T) {
	times := []int64{100, 90, 130, 130, 50, 200}
	want := []int64{columnar.MinTime, 90, 90, 120, 120, 120}
	for cut := range len(times) + 1 {
		for _, restart := range []bool{false, true} {
			c, before := newSplitClock(10*time.Microsecond, 0, columnar.MinTime), make([]int64, len(times))
			c.observe(times[:cut], before)
			if restart {
				c = newSplitClock(10*time.Microsecond, 0, c.watermark)
			}
			c.observe(times[cut:], before[cut:])
			if !slices.Equal(before, want) || c.watermark != 190 || c.maxEventTime() != 200 {
				t.Errorf("cut %d, restart %t: before %v, watermark %d, highest time %d", cut, restart, before, c.watermark, c.maxEventTime())
			}
		}
	}
}

func TestWatermarkOfIdleSplit(t *testing.T) {
	c, disabled := newSplitClock(0, 5*time.Second, 0), newSplitClock(0, 0, 0)
	for _, step := range []struct {
		nowMs  int64
		atEnd  bool
		wantMs int64
	}{
		{0, true, 0},
		{4999, true, 0},
		{5000, true, 0}, // becomes idle
		{5999, true, 0}, // less than idleStep
		{7000, true, 2000},
		{8000, false, 2000}, // a backlog restarts the idle timeout
		{9000, true, 2000},
		{14000, true, 2000},
		{15000, true, 3000},
	} {
		c.tick(time.UnixMilli(step.nowMs), step.atEnd)
		disabled.tick(time.UnixMilli(step.nowMs), step.atEnd)
		if c.watermark != step.wantMs*1000 || disabled.watermark != 0 {
			t.Fatalf("%+v: watermark %d, and %d without an idle timeout", step, c.watermark, disabled.watermark)
		}
	}
}

func TestWatermarkOfEmptySplitFollowsPeers(t *testing.T) {
	for _, test := range []struct{ seconds, peers, want int64 }{
		{4, 700, columnar.MinTime},
		{5, 700, 700},
		{5, columnar.MaxTime, columnar.MinTime},
	} {
		c := newSplitClock(0, 5*time.Second, columnar.MinTime)
		c.tick(time.Unix(0, 0), true)
		if c.followPeers(time.Unix(test.seconds, 0), test.peers); c.watermark != test.want {
			t.Errorf("%+v: watermark %d", test, c.watermark)
		}
	}
}

// TestWatermarkMinimum compares all sequences of five updates by three senders with a model.
func TestWatermarkMinimum(t *testing.T) {
	for sequence := range 9 * 9 * 9 * 9 * 9 {
		m, model := newMinWatermark(3), slices.Repeat([]int64{columnar.MinTime}, 3)
		for rest, i := sequence, 0; i < 5; rest, i = rest/9, i+1 {
			sender, w, old := rest%3, int64(rest/3%3), slices.Min(model)
			model[sender] = max(model[sender], w)
			if rose := m.set(sender, w); m.min != slices.Min(model) || rose != (m.min > old) {
				t.Fatalf("senders at %v: minimum %d after %d, rose %t", model, m.min, old, rose)
			}
		}
	}
}

func TestWatermarkArithmeticSaturates(t *testing.T) {
	got := []int64{addTime(columnar.MaxTime-1, 5), subtractTime(columnar.MinTime+1, 5), subtractTime(columnar.MaxTime, 5)}
	if want := []int64{columnar.MaxTime, columnar.MinTime, columnar.MaxTime}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
