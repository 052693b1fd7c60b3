package upgrade

import (
	"regexp"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/operators/columnar"
)

// Empty state usually fits any edit. But state is also empty once an operator has emitted all its windows, and a longer
// window or a total needs the rows of those windows again.

// layoutSpan finds the part of a state layout that says for how long rows count: a window, or the bounds of a dedup, match or join.
var layoutSpan = regexp.MustCompile(`\} (?:tumbling|hopping|cumulative|session|last|next|within|on) .*?(?: compute | order |, keep |: |$)`)

// needsEmittedRows reports whether an operator has empty state, and an edited window that can reach back to rows which the
// former window has dropped.
func (p *planner) needsEmittedRows(n *dsl.Node) bool {
	stored := p.stored[p.last.StableName(n)]
	open, known := p.last.EmittedBy(n)
	if !known || stored == nil || stored.layout == nil || stored.entries() > 0 || !p.last.LayoutChanged(n) {
		return false
	}
	if whyUnreadable(n.Op, stored.layout) == "" || layoutSpan.FindString(stored.layout.Text) == layoutSpan.FindString(n.Op.StateLayout) {
		return false
	}
	needed := columnar.MinTime
	switch t := n.Op.Timing; {
	case t == nil || open == columnar.MinTime:
	case t.FirstStart != nil:
		needed = t.FirstStart(open)
	case t.Reach > 0:
		needed = eventtime.Sub(open, t.Reach)
	}
	return needed < open && needed <= p.past.highestEventTime(n)
}
