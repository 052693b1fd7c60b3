package upgrade

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// An operator that forgets final windows (see dsl.ByWindow) is a table of windows like the aggregate upstream: its
// open windows come from its state, and its final windows from a replay. Final windows that a gap reaches are spared,
// which means that its sinks keep them as they are. In addition:
//
//  1. Its state can still hold parts of final windows, which no scan may show.
//  2. Its open windows can be computed from tables alone. A backfill does only that if the columns of a table were
//     edited, since final results keep their columns, or if a replay would not give what the state has.
//  3. If an edit makes it keep all windows, it is rebuilt first. What it then lacks is a loss.

const hasForgotten = "it has forgotten its final windows, and must now keep them"

// needsForgottenWindows reports whether an operator has forgotten final windows that it must keep under the present
// file.
func (p past) needsForgottenWindows(n *dsl.Node) bool {
	return p.last.Operators.HasForgotten(n) && !plan.DropsFinalWindows(n)
}

// readerDecided reports whether --rebuild-state or --drop-state names an operator downstream of n, so that n needs no
// flag of its own.
func (r *rebuildPlanner) readerDecided(n *dsl.Node) bool {
	named := func(reader *dsl.Node) bool { return r.p.policy.rebuilds(reader.Name) || r.p.policy.drops(reader.Name) }
	return !r.p.policy.drops(n.Name) && slices.ContainsFunc(r.p.plan.KeyedFrom(n), named)
}

// lacksFinals reports whether an operator is keyed by the window, and its state may lack final windows.
func (p past) lacksFinals(n *dsl.Node) bool {
	return plan.DropsFinalWindows(n) || n.ByWindow != nil && p.last.Operators.HasForgotten(n)
}

// onlyForgotten reports whether a gap reaches no window that an operator still has.
func (p past) onlyForgotten(n *dsl.Node, g gap) bool {
	return p.lacksFinals(n) && !g.unreadable && g.reaches < firstOpen(p.last, n)
}

// firstOpen returns the start of the first window that is not final, for an operator with dsl.ByWindow.
func firstOpen(last *committed.Epoch, n *dsl.Node) int64 {
	at, known := last.Operators.EmittedByWindows(n)
	if !known {
		return columnar.MinTime
	}
	return plan.WindowStart(n, at)
}

// leastOfWindows returns the least value of timeOf among the window aggregates that feed an operator with dsl.ByWindow.
func leastOfWindows(n *dsl.Node, timeOf func(*dsl.Node) int64) int64 {
	least := columnar.MaxTime
	for _, w := range n.ByWindow.Windows {
		least = min(least, timeOf(w))
	}
	return least
}

// setReopening sets planner.reopening to the rebuilt operators that need only their open windows. An operator also
// needs its final windows if they change, or if another rebuilt operator reads them.
func (r *rebuildPlanner) setReopening(rebuilt []*dsl.Node) {
	others := slices.DeleteFunc(slices.Clone(rebuilt), func(n *dsl.Node) bool { return n.Op.Regroups || r.followsEditedColumns(n) })
	upstream, downstream := plan.Feeding(r.p.plan.Graph, others...), plan.DownstreamOf(r.p.plan.Graph, others...)
	r.p.reopening = slices.DeleteFunc(without(rebuilt, others), func(n *dsl.Node) bool { return n.Op.Regroups || upstream[n] || downstream[n] })
}

// followsEditedColumns reports whether an operator forgets final windows, and is rebuilt only because columns upstream
// were edited.
func (r *rebuildPlanner) followsEditedColumns(n *dsl.Node) bool {
	if !plan.DropsFinalWindows(n) || !r.p.past.existed(n) || slices.Contains(r.p.asked.Rebuild, n.Name) {
		return false
	}
	addsCalls := func(up *dsl.Node) bool {
		s := r.states[up]
		return s != nil && s.converted && len(s.conversion.added) > 0
	}
	if HasCalls(n) && slices.ContainsFunc(plan.UpstreamOf(r.p.plan.Graph, []*dsl.Node{n}), addsCalls) { // it would not inherit the loss of the added calls
		return false
	}
	return slices.ContainsFunc(plan.Origins(n), func(table *dsl.Node) bool { return r.states[table].converted || r.followsEditedColumns(table) })
}

// sweepsOpenWindows reports whether a refresh of a sink's open windows also deletes from the target the keys of open
// windows that the table lacks.
func sweepsOpenWindows(p *plan.Plan, sink *dsl.Node) bool {
	column, _ := sink.WindowKey()
	return plan.DropsFinalWindows(plan.PathTo(sink.Inputs[0][0]).Origin) && p.ListsOwnKeys(sink) && column != ""
}

// openOnlyGap returns the gap of an operator whose final windows a backfill does not compute.
func (f *gapFinder) openOnlyGap(n *dsl.Node) gap {
	open := firstOpen(f.past.last, n)
	for i, feed := range f.graph.feeds[n] {
		for _, path := range plan.PathsTo(n.Inputs[i]...) {
			if at, known := f.past.last.Operators.EmittedBy(path.Origin); known && feed.supply == fromOpen { // one input can be ahead
				open = max(open, plan.WindowStart(n, at))
			}
			if f.past.last.Operators.HasEnded(path.Origin) && feed.supply == fromOpen {
				open = max(open, eventtime.Add(f.past.highestEventTime(path.Origin), 1))
			}
		}
	}
	return newGap(fmt.Sprintf("%s does not keep its final windows", n.Name), eventtime.Sub(open, 1))
}

// onlyFinals returns the plan for a copy of an operator that forgets final windows. The copy processes only the rows of
// windows before the given time.
func onlyFinals(n *dsl.Node, before int64) *operators.Plan {
	c := *n.Op
	c.Combine = nil
	c.New = func() (operators.Operator, error) {
		op, err := n.Op.New()
		if err != nil {
			return nil, err
		}
		return &finalsFilter{op, op.(operators.EpochFlusher), plan.KeyTime(n), before}, nil
	}
	return &c
}

// finalsFilter passes to an operator only the rows whose window lies before a time.
type finalsFilter struct {
	operators.Operator
	operators.EpochFlusher
	timeOf func(key []byte) int64
	before int64
}

func (f *finalsFilter) Process(input int, b *columnar.Batch, out operators.Output) error {
	final := slices.DeleteFunc(slices.Collect(b.Selected()), func(i int32) bool { return f.timeOf(b.Keys.Key(i)) >= f.before })
	if len(final) == 0 {
		return nil
	}
	return f.Operator.Process(input, b.Select(final), out)
}

var _ operators.EpochFlusher = (*finalsFilter)(nil)
