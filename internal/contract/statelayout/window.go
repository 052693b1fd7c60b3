package statelayout

import "github.com/millrace/millrace/internal/text/calendar"

// WindowKind tells which rows count together. It is empty if all rows of a key do.
type WindowKind string

// The kinds of windows, each with the fields of Window that it uses.
const (
	Tumbling   WindowKind = "tumbling"   // Grid
	Hopping    WindowKind = "hopping"    // Size, and the Grid on which the windows begin
	Cumulative WindowKind = "cumulative" // Grid, Step
	Session    WindowKind = "session"    // Size, which is the gap
	OfInput    WindowKind = "of_input"   // the rows are the results of windows, and keep those
	Last       WindowKind = "last"       // Size
	LastRows   WindowKind = "last_rows"  // Rows
	Unlimited  WindowKind = "unlimited"  // all earlier rows of the key
	Next       WindowKind = "next"       // only later rows
	Within     WindowKind = "within"     // Size
	Interval   WindowKind = "interval"   // Before, After
	Frame      WindowKind = "frame"      // From, To
)

// Window describes the windows of a Layout. It omits lateness, which may change under existing state.
type Window struct {
	Kind      WindowKind `json:"kind"`
	Corrected bool       `json:"corrected,omitzero"` // the windows never close

	Size   Period     `json:"size,omitzero"`
	Grid   Grid       `json:"grid,omitzero"`
	Step   Grid       `json:"step,omitzero"`
	Rows   int64      `json:"rows,omitzero"`
	Before Period     `json:"before,omitzero"`
	After  Period     `json:"after,omitzero"`
	From   FrameBound `json:"from,omitzero"`
	To     FrameBound `json:"to,omitzero"`
}

// Period is a calendar.Period in which equal lengths have equal values; see PeriodOf.
type Period struct {
	Count int64         `json:"count"`
	Unit  calendar.Unit `json:"unit"`
}

// PeriodOf counts years as months, and a clock's microseconds as elapsed ones. No time at all has no unit.
func PeriodOf(p calendar.Period) Period {
	switch {
	case p.Count == 0:
		return Period{}
	case p.Unit == calendar.Years:
		return Period{12 * p.Count, calendar.Months}
	case p.Unit == calendar.Wall:
		return Period{p.Count, calendar.Elapsed}
	}
	return Period(p)
}

// Micros returns a period of elapsed microseconds.
func Micros(n int64) Period { return PeriodOf(calendar.Period{Count: n, Unit: calendar.Elapsed}) }

// Calendar is the inverse of PeriodOf.
func (p Period) Calendar() calendar.Period {
	if p.Count == 0 {
		return calendar.Period{Unit: calendar.Elapsed}
	}
	return calendar.Period(p)
}

// Grid holds the settings that determine the intervals of a calendar.Grid.
type Grid struct {
	Length Period `json:"length"`
	Offset Period `json:"offset,omitzero"`
	Zone   string `json:"zone,omitzero"` // empty if the intervals are of elapsed time
}

// GridOf describes a grid.
func GridOf(g *calendar.Grid) Grid {
	length, offset, zone := g.Settings()
	return Grid{PeriodOf(length), PeriodOf(offset), zone}
}

// FrameBound is one end of the frame of Over.
type FrameBound struct {
	Unit     string        `json:"unit"`              // rows, range, groups or unbounded
	Distance string        `json:"distance,omitzero"` // a number
	Period   calendar.Unit `json:"period,omitzero"`   // what Distance counts in a range of times
	Zone     string        `json:"zone,omitzero"`
}
