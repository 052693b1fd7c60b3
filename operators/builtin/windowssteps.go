package builtin

import (
	"math"
	"time"

	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/operators/spec"
)

// steps divide the stretches of a grid, the last of them perhaps short: a day of 23 hours
// has 23 steps of an hour. Elapsed time is counted from the beginning of the stretch, so
// that steps begin with it in any zone. A step's label is its end.
type steps struct {
	length int64          // microseconds; 0 if days are a grid of the calendar
	days   *calendar.Grid // or months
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
		s.length, s.days, length = 0, days, days.Longest()
	}
	switch count := whole.Longest() / length; {
	case count < 1, all.Unit == part.Unit && all.Count%part.Count != 0:
		return nil, spec.Errorf(v.Pos, "window", "size (%s) must be a multiple of step (%s)", size, step)
	case count > maxOverlap:
		return nil, spec.Errorf(v.Pos, "window", "every key would have results at %d steps; a window has at most %d", count, maxOverlap)
	}
	return s, nil
}

// at is the step that holds t, which is in the given stretch.
func (s *steps) at(in calendar.Stretch, t int64) calendar.Stretch {
	if in.Start == math.MinInt64 || in.End == math.MaxInt64 {
		return in // cut off at an end of time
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
	return calendar.Stretch{Start: start, End: end, Label: end}
}

func (s *steps) String() string {
	if s.days != nil {
		return s.days.String()
	}
	return calendar.Period{Count: s.length, Unit: calendar.Elapsed}.String()
}
