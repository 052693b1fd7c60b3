package upgrade

import (
	"cmp"
	"regexp"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// Empty state usually fits any edit. But state is also empty once an operator has emitted all its windows, and a longer
// window or a total needs the rows of those windows again.

// layoutSpan finds the part of a state layout that says for how long rows count. No other record has that of a former version.
var layoutSpan = regexp.MustCompile(`\} (?:(?:tumbling|cumulative|hopping (?P<size>\S+) by) (?P<pane>\S+)(?: offset (?P<offset>\S+))?(?: zone (?P<zone>\S+))?` +
	`|(?:session|last|within|on) (?P<before>-?[\d.]+[^\d\s.][^\s:,]*)(?: before and (?P<after>\S+))?|next )`)

// needsEmittedRows reports whether an operator has empty state, and an edited window that can reach back to rows which the
// former window has dropped. Empty state proves that no row came in the time that the former window still covers.
func (p *planner) needsEmittedRows(n *dsl.Node) bool {
	stored := p.stored[p.last.Names.Of(n)]
	open, known := p.last.Operators.EmittedBy(n)
	if !known || open == columnar.MinTime || stored == nil || stored.layout == nil || stored.entries() > 0 || !p.last.Fingerprints.LayoutChanged(n) {
		return false
	}
	held, needed := firstHeld(stored.layout.Text, open), firstHeld(n.Op.StateLayout, open)
	lacks := func(side int) bool { return needed[side] < held[side] && needed[side] <= p.past.highestEventTime(n) }
	return rowsAffectLaterResults(n) && whyUnreadable(n.Op, stored.layout) != "" && (lacks(0) || lacks(1))
}

// firstHeld returns the earliest event time of the rows that still count in state of a layout, when the operator accepts rows
// from open on. The two times differ only for the sides of a join. They are MinTime if rows count without a limit in time.
func firstHeld(layout string, open int64) [2]int64 {
	found := layoutSpan.FindStringSubmatch(layout)
	if found == nil {
		return [2]int64{columnar.MinTime, columnar.MinTime}
	}
	text := func(name string) string { return found[layoutSpan.SubexpIndex(name)] }
	period := func(text string) calendar.Period {
		p, _ := calendar.ParsePeriod(text) // zero for a part that is absent
		return p
	}
	pane := period(text("pane"))
	zone, _ := calendar.Zone(cmp.Or(text("zone"), "UTC"))
	if text("zone") != "" && pane.Unit == calendar.Elapsed {
		pane.Unit = calendar.Wall
	}
	grid, err := calendar.NewGrid(pane, period(text("offset")), zone)
	if err != nil { // no fixed windows
		back := func(bound string) int64 { return eventtime.Sub(open, max(period(bound).In(nil).Count, 0)) }
		return [2]int64{back(text("before")), back(cmp.Or(text("after"), text("before")))}
	}
	panes := max(period(text("size")).In(nil).Count/pane.In(nil).Count, 1)
	start := grid.End(grid.Next(grid.At(open).Label, -panes))
	return [2]int64{start, start}
}
