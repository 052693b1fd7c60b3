package calendar

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"
)

// Grid cuts time into intervals of one period that follow each other. Elapsed time is
// counted from 1970-01-01T00:00:00Z. Days, months and years begin at midnight of the
// zone and are counted from 1970-01-01, weeks begin on Mondays; an offset moves all
// beginnings by wall time. Periods of wall time are counted like days.
//
// An interval is named by its label: what the clock reads at its end. New data for the
// zone can move the end of an interval, and the label stays. Where the clock skips the
// label, the interval ends with the gap; where the clock reads it twice, at the first
// time. In UTC labels are instants.
//
// A Grid can be used by several goroutines.
type Grid struct {
	zone *time.Location
	// length and offset are the settings in their simplest form.
	length, offset Period

	// One of these is set: microseconds of elapsed time, of wall time, or months.
	step, wall, months int64

	phase int64 // where counting begins, in the same unit, from 1970-01-01
	shift int64 // wall time from midnight to the beginning of a day or month
	about int64 // roughly the length of the shortest interval

	// Of a grid that LocalHours has made; see hours.go.
	utc        *Grid
	changeover atomic.Pointer[changeover]

	// known holds intervals that were asked for, by the time in units of about: the last
	// two of each, since rows that are out of order go back and forth over a beginning.
	known [64]atomic.Pointer[[2]Interval]
}

// Interval is one cell of a Grid: from Start up to, not including, End.
type Interval struct{ Start, End, Label int64 }

// NewGrid makes a grid; zone nil is UTC.
func NewGrid(period, offset Period, zone *time.Location) (*Grid, error) {
	length, offset := period.In(zone), offset.In(nil)
	g := &Grid{zone: zone, about: length.shortest()}
	switch {
	case period.Count <= 0:
		return nil, errors.New("must be longer than zero")
	case offset.Unit == length.Unit && offset.Count >= length.Count,
		offset.Unit == Months && length.Unit != Months,
		offset.Unit == Elapsed && offset.Count >= length.shortest():
		return nil, fmt.Errorf("an offset of %s is not shorter than %s", offset, period)
	case offset.Unit == Months:
		g.phase = offset.Count
	default:
		g.shift = offset.Count
	}
	const monday = -3 // 1970-01-01 was a Thursday
	switch length.Unit {
	case Elapsed:
		g.step, g.phase = length.Count, g.shift
		if period.Unit == Weeks {
			g.phase = FloorMod(g.shift+monday*Day, g.step)
		}
		offset = Period{g.phase, Elapsed}
	case Days, Wall:
		g.wall, length = length.shortest(), period
		if period.Unit == Weeks {
			g.phase = monday * Day
		}
	case Months:
		g.months = length.Count
	}
	g.length, g.offset = length, offset
	return g, nil
}

// shortest returns the period's minimum length, ignoring zone transitions.
func (p Period) shortest() int64 {
	switch p.Unit {
	case Months:
		return (p.Count/12*365 + max(0, p.Count%12*30-2)) * Day
	case Days:
		return p.Count * Day
	}
	return p.Count
}

// Settings returns exactly the settings that determine the intervals. zone is empty for intervals of elapsed time.
func (g *Grid) Settings() (length, offset Period, zone string) {
	if g.offset.Count > 0 {
		offset = g.offset
	}
	if g.step == 0 {
		zone = g.zone.String()
	}
	return g.length, offset, zone
}

// String joins the Settings.
func (g *Grid) String() string {
	length, offset, zone := g.Settings()
	text := length.String()
	if offset.Count > 0 {
		text += " offset " + offset.String()
	}
	if zone != "" {
		text += " zone " + zone
	}
	return text
}

// Longest returns an upper bound on an interval's length.
func (g *Grid) Longest() int64 {
	if g.step > 0 {
		return g.step
	}
	return g.wall + (g.months*31+2)*Day
}

// CanSkip reports whether a change of the zone's clock can leave an interval empty.
func (g *Grid) CanSkip() bool { return g.wall > 0 && g.wall < Day }

// Whole reports whether all boundaries are multiples of unit, which divides a second.
func (g *Grid) Whole(unit int64) bool {
	return g.shift%unit == 0 && g.wall%unit == 0 && (g.step == 0 || g.step%unit == 0 && g.phase%unit == 0)
}

// At returns the interval that holds t, clamped to the range of int64. Its end is monotonic in
// t.
func (g *Grid) At(t int64) Interval {
	if g.step > 0 {
		return g.fixed(t)
	}
	slot := &g.known[t/g.about&int64(len(g.known)-1)]
	known := slot.Load()
	if known != nil {
		for i := range known {
			if s := &known[i]; s.Start <= t && t < s.End {
				return *s
			}
		}
	}
	last := [2]Interval{g.find(t)}
	if known != nil {
		last[1] = known[0]
	}
	slot.Store(&last)
	return last[0]
}

func (g *Grid) fixed(t int64) Interval {
	since := g.since(t)
	end := after(t, g.step-since)
	return Interval{Start: min(t, t-since), End: end, Label: end}
}

// EndAt returns At(t).End, faster.
func (g *Grid) EndAt(t int64) int64 {
	if g.step > 0 {
		return after(t, g.step-g.since(t))
	}
	return g.At(t).End
}

// since returns how far t lies into its interval of elapsed time.
func (g *Grid) since(t int64) int64 {
	since := t%g.step - g.phase
	if since < 0 {
		since += g.step
	}
	if since < 0 { // both t and the phase
		since += g.step
	}
	return since
}

// after returns t + d, saturating.
func after(t, d int64) int64 {
	if t > math.MaxInt64-d {
		return math.MaxInt64
	}
	return t + d
}

// findLocal returns the interval that holds t by the zone's clock.
func (g *Grid) findLocal(t int64) Interval {
	if edge := farthest - 2*g.Longest(); t >= edge {
		return Interval{edge, math.MaxInt64, math.MaxInt64}
	} else if t < -edge {
		return Interval{math.MinInt64, -edge, -edge}
	}
	clock := NewClock(g.zone)
	at := g.index(clock.Read(t)) + 1
	s := Interval{Label: g.label(at)}
	// A transition can set the clock back across a boundary.
	for s.End = clock.Reach(s.Label); s.End <= t; s.End = clock.Reach(s.Label) {
		at++
		s.Label = g.label(at)
	}
	s.Start = clock.Reach(g.label(at - 1))
	return s
}

// End returns the end of the interval with a label.
func (g *Grid) End(label int64) int64 {
	if g.step > 0 {
		return label
	}
	if c := g.changeover.Load(); c != nil {
		if label <= c.at {
			return label
		}
		label -= c.skip
	}
	clock := NewClock(g.zone)
	return clock.Reach(label)
}

// Next returns the label n intervals after a label; n may be negative.
func (g *Grid) Next(label, n int64) int64 {
	if g.step > 0 {
		return label + n*g.step
	}
	return g.label(g.index(label) + n)
}

// label returns the wall time at which the n-th calendar interval begins.
func (g *Grid) label(n int64) int64 {
	if g.wall > 0 {
		return n*g.wall + g.phase + g.shift
	}
	m := n*g.months + g.phase
	return DayNumber(1970+FloorDiv(m, 12), FloorMod(m, 12)+1, 1)*Day + g.shift
}

// index is the inverse of label; between two labels, that of the earlier.
func (g *Grid) index(wall int64) int64 {
	if g.wall > 0 {
		return FloorDiv(wall-g.shift-g.phase, g.wall)
	}
	year, month, _ := Date(FloorDiv(wall-g.shift, Day))
	return FloorDiv((year-1970)*12+month-1-g.phase, g.months)
}
