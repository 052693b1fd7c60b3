package eventtime

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

func TestWatermarkIgnoresBatchBoundaries(t *testing.T) {
	times := []int64{100, 90, 130, 130, 50, 200}
	want := []int64{columnar.MinTime, 90, 90, 120, 120, 120}
	settings := Settings{OutOfOrder: 10 * time.Microsecond}
	for cut := range len(times) + 1 {
		for _, restart := range []bool{false, true} {
			s, before := NewSplit(settings, Start{Watermark: columnar.MinTime}, time.Time{}), make([]int64, len(times))
			s.Observe(Rows{Reached: times[:cut], Before: before})
			if committed, _ := s.Committed(); restart {
				s = NewSplit(settings, Start{Watermark: committed}, time.Time{})
			}
			s.Observe(Rows{Reached: times[cut:], Before: before[cut:]})
			if !slices.Equal(before, want) || s.Watermark() != 190 || s.MaxEventTime() != 200 {
				t.Errorf("cut %d, restart %t: before %v, watermark %d, highest time %d", cut, restart, before, s.Watermark(), s.MaxEventTime())
			}
		}
	}
}

// After a restart, all rows of a reader were late. It had committed the watermark of a join whose table was still empty.
func TestAWatermarkBeforeAllTimesSurvivesACommit(t *testing.T) {
	for _, ofWriter := range []int64{columnar.MinTime, operator.SinceEver - 1e6, operator.SinceEver, operator.SinceEver + 1e6} {
		s := NewSplit(Settings{OutOfOrder: 3 * time.Second}, Start{Watermark: columnar.MinTime, FollowsUpstream: true}, time.Time{})
		s.followUpstreamTo(ofWriter, 1_700_000_000e6)
		if got := fromCommitted(s.Watermark()); got != columnar.MinTime {
			t.Errorf("the writer's watermark %d becomes %d", ofWriter, got)
		}
	}
}

func TestAClosedFileKeepsItsState(t *testing.T) {
	now := time.Unix(100, 0)
	s := NewSplit(Settings{Idle: time.Minute}, Start{Watermark: columnar.MinTime}, now)
	file := NewClosed(10, 50*time.Second, now)
	if s.IsClosedIdle(&file, now) || !s.IsClosedIdle(&file, now.Add(10*time.Second)) {
		t.Error("the file is not idle after exactly a minute")
	}
	file.Follow(Target{})
	file.Follow(Target{20, OtherSplits})
	s.Open(file, now)
	if s.Watermark() != 20 || !s.IdleAdvance().Explains(15, 20) || s.Save(now) != file {
		t.Errorf("the open file is %+v, and the closed file was %+v", s.Save(now), file)
	}
}

func TestArithmeticSaturates(t *testing.T) {
	got := []int64{Add(columnar.MaxTime-1, 5), Sub(columnar.MinTime+1, 5), Sub(columnar.MaxTime, 5)}
	if want := []int64{columnar.MaxTime, columnar.MinTime, columnar.MaxTime}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
