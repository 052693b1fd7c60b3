package window

import (
	"math"
	"time"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/spec"
)

// steps subdivides a cumulative window; the last step may be short. Steps count from the
// window's start, so they align with it in any zone, and a 23-hour day has 23 hourly steps.
// A step's label is its end.
type steps struct {
	length int64          // microseconds; 0 for calendar steps
	days   *calendar.Grid // calendar steps of days or months
}

// planSteps reads the step of a cumulative window of size.
func planSteps(v spec.Value, whole *calendar.Grid, size, offset calendar.Period, zone *time.Location) (*steps, error) {
	step := period(v)
	if step.Count <= 0 {
		return nil, spec.Errorf(v.Pos, "range", "must be greater than zero")
	}
	part, all := step.In(zone), size.In(zone)
	s, length := &steps{length: part.Count}, part.Count
	if part.Unit != calendar.Elapsed {
		if offset.In(zone).Unit != calendar.Elapsed {
			offset = calendar.Period{Unit: calendar.Elapsed}
		}
		days, err := calendar.NewGrid(step, offset, zone)
		if err != nil {
			return nil, spec.Errorf(v.Pos, "range", "%s", err)
		}
		s.length = 0
		s.days = days
		length = days.Longest()
	}
	switch count := whole.Length() / length; {
	case count < 1, all.Unit == part.Unit && all.Count%part.Count != 0:
		return nil, spec.Errorf(v.Pos, "window", "size (%s) must be a multiple of step (%s)", size, step)
	case count > MaxOverlap:
		return nil, spec.Errorf(v.Pos, "window", "every key would have results at %d steps; a window has at most %d", count, MaxOverlap)
	}
	return s, nil
}

// at returns the step that holds t, which is in the given window.
func (s *steps) at(in calendar.Interval, t int64) calendar.Interval {
	if in.Start == math.MinInt64 || in.End == math.MaxInt64 {
		return in // clamped at the int64 range
	}
	start := t
	end := in.End
	if s.days != nil {
		day := s.days.At(t)
		start, end = max(in.Start, day.Start), min(end, day.End)
	} else {
		start -= (t - in.Start) % s.length
		end = min(end, start+s.length)
	}
	return calendar.Interval{Start: start, End: end, Label: end}
}

func (s *steps) layout() statelayout.Grid {
	if s.days != nil {
		return statelayout.GridOf(s.days)
	}
	return statelayout.Grid{Length: statelayout.Micros(s.length)}
}

func (s *steps) String() string {
	if s.days != nil {
		return s.days.String()
	}
	return calendar.Period{Count: s.length, Unit: calendar.Elapsed}.String()
}
