package upgrade

import (
	"cmp"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// Empty state usually fits any edit. But state is also empty once an operator has emitted all its windows, and a longer
// window or a total needs the rows of those windows again.

// needsEmittedRows reports whether an operator has empty state, and an edited window that can reach back to rows which the
// former window has dropped. Empty state proves that no row came in the time that the former window still covers.
func (p *planner) needsEmittedRows(n *dsl.Node) bool {
	stored := p.stored[p.last.Names.Of(n)]
	open, known := p.last.Operators.EmittedBy(n)
	if !known || open == columnar.MinTime || stored == nil || stored.layout == nil || stored.entries() > 0 || !p.last.Fingerprints.LayoutChanged(n) {
		return false
	}
	held, needed := firstHeld(stored.layout.Window, open), firstHeld(n.Op.StateLayout.Window, open)
	lacks := func(side int) bool { return needed[side] < held[side] && needed[side] <= p.past.highestEventTime(n) }
	return rowsAffectLaterResults(n) && whyUnreadable(n.Op, stored.layout) != "" && (lacks(0) || lacks(1))
}

// firstHeld returns the earliest event time of the rows that still count in state with a window, when the operator accepts rows
// from open on. The two times differ only for the sides of a join. They are MinTime if rows count without a limit in time.
func firstHeld(w statelayout.Window, open int64) [2]int64 {
	back := func(p statelayout.Period) int64 { return eventtime.Sub(open, max(p.Count, 0)) }
	first := columnar.MinTime
	if w.Corrected {
		return [2]int64{first, first}
	}
	switch w.Kind {
	case statelayout.Interval:
		return [2]int64{back(w.Before), back(w.After)}
	case statelayout.Session, statelayout.Last, statelayout.Within, statelayout.Next:
		first = back(w.Size)
	case statelayout.Tumbling, statelayout.Hopping, statelayout.Cumulative:
		first = firstOpenStart(w, open)
	}
	return [2]int64{first, first}
}

// firstOpenStart returns the start of the first fixed window that contains open.
func firstOpenStart(w statelayout.Window, open int64) int64 {
	pane := w.Grid.Length.Calendar()
	zone, _ := calendar.Zone(cmp.Or(w.Grid.Zone, "UTC"))
	if w.Grid.Zone != "" && pane.Unit == calendar.Elapsed {
		pane.Unit = calendar.Wall
	}
	grid, err := calendar.NewGrid(pane, w.Grid.Offset.Calendar(), zone)
	if err != nil {
		return open
	}
	panes := max(w.Size.Calendar().In(nil).Count/pane.In(nil).Count, 1)
	return grid.End(grid.Next(grid.At(open).Label, -panes))
}
