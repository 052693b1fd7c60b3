package dataflow

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/eventtime"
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
		nowMs        int64
		atEnd        bool
		target, want int64
	}{
		{0, true, 10, 0},
		{4999, true, 10, 0},
		{5000, true, 20, 0}, // becomes idle
		{5499, true, 30, 0}, // less than idleStep
		{5500, true, 40, 20},
		{6000, false, 50, 20}, // a backlog restarts the idle timeout
		{7000, true, 60, 20},
		{12000, true, 70, 20},
		{12500, true, 5, 70},
		{13000, true, 5, 70},
	} {
		now := time.UnixMilli(step.nowMs)
		disabled.tick(now, step.atEnd)
		if c.tick(now, step.atEnd); c.isIdle {
			c.raise(c.follow(now, func() int64 { return step.target }))
		}
		if c.watermark != step.want || disabled.isIdle {
			t.Fatalf("%+v: watermark %d; idle without a timeout: %t", step, c.watermark, disabled.isIdle)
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
	got := []int64{eventtime.Add(columnar.MaxTime-1, 5), eventtime.Sub(columnar.MinTime+1, 5), eventtime.Sub(columnar.MaxTime, 5)}
	if want := []int64{columnar.MaxTime, columnar.MinTime, columnar.MaxTime}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
