package upgrade

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// Gaps show what new state would lack. An edit can also discard values that the new state does not need, and that the
// previous file could not compute again. If other values take their place, the edit needs --accept-gap:
//
//   - a call of an aggregate is changed, or one column of stored rows is removed and another added;
//   - a total, a session or a long window becomes a window that needs less input;
//   - a query loses a part that has such state.
//
// A column that is only removed needs no flag, but the plan and the run name it.

// discard describes the calls that an edit has removed from an aggregate.
type discard struct {
	text string // a clause; empty if all calls stay
	// replaced is set if another call takes the place of a removed call: it has the same column name, or the same
	// function. If the names of the columns are unknown, any added call counts as a replacement. So does any remaining
	// call, if a query keeps all its columns.
	replaced bool
}

// discardOf returns what an edit of an aggregate's calls discards. c may be nil.
func discardOf(p past, c *conversion) discard {
	if c == nil || c.edit.Removed() == nil {
		return discard{}
	}
	removed, added := c.edit.Removed(), c.edit.Added()
	var texts []string
	for _, call := range removed {
		texts = append(texts, call.String())
	}
	d := discard{text: "the values of " + strings.Join(texts, ", ") + " are discarded from its state"}
	as := p.last.Names.Of(c.node)
	recorded := cmp.Or(p.recorded.Epoch.Fingerprints, &committed.Fingerprints{})
	was, now := recorded.Columns[as], p.last.Fingerprints.Next.Columns[as]
	if was == nil || c.node.PartOf != "" { // the columns of a part are not the user's
		gone := func(name string) bool { return !slices.Contains(p.last.Fingerprints.Next.Selected[as], name) }
		d.replaced = len(added) > 0 || recorded.Selected[as] != nil && !slices.ContainsFunc(recorded.Selected[as], gone)
		return d
	}
	for _, call := range added {
		d.replaced = d.replaced || slices.ContainsFunc(removed, func(old statelayout.Call) bool { return old.Function == call.Function })
	}
	var names []string
	for _, name := range slices.Sorted(maps.Keys(was)) {
		// A definition does not name the types of its arguments.
		retyped := now[name] == was[name] && slices.ContainsFunc(added, func(call operator.Call) bool { return slices.Contains(call.Entries, name) })
		if retyped || !slices.Contains(slices.Collect(maps.Values(now)), was[name]) {
			names = append(names, name)
			d.replaced = d.replaced || now[name] != ""
		}
	}
	if names != nil {
		d.text += ", and with them those of " + strings.Join(names, ", ")
	}
	return d
}

// warnOfDiscards adds a warning about removed calls to each plan, unless the operator's whole state is lost.
func warnOfDiscards(all []OperatorState) {
	for i := range all {
		if s := &all[i]; s.discard.text != "" && s.Fate != StateLost {
			s.Reason += "; " + s.discard.text
			s.warn = true
		}
	}
}

// replacesStoredColumns reports whether an operator keeps its stored rows because input is gone, but loses a stored
// column that another column replaces, either in this operator or in an aggregate downstream.
func (r *rebuildPlanner) replacesStoredColumns(g *backfillGraph, n *dsl.Node) bool {
	replacesCalls := slices.ContainsFunc(r.p.plan.KeyedFrom(n), func(behind *dsl.Node) bool { return r.states[behind].discard.replaced })
	return slices.ContainsFunc(g.feeds[n], func(f feed) bool {
		return f.lack != "" && f.rows != nil && f.rows.discarded != nil && (f.rows.missing != nil || replacesCalls)
	})
}

// gapsOfFormerWindows returns the gaps that reach an operator's stored state, but not the windows that it has after the
// edit. A rebuild would then be complete, yet discard results that cannot be computed again.
func (r *rebuildPlanner) gapsOfFormerWindows(b *backfillPlan, n *dsl.Node) (gaps []gap) {
	s := r.states[n]
	if s.Entries == 0 || r.p.stored[s.stableName].layout == nil || !plan.Windowed(n) && !HasCalls(n) && !plan.FiltersByClock(n) {
		return nil
	}
	needed := formerlyNeeded(r.p.past, n, r.p.stored[s.stableName].layout.Layout, b.firstAccepted(n))
	if needed == columnar.MaxTime {
		return nil
	}
	for _, g := range b.allGapsOf(n) {
		counted := g.harms(n, b.firstAccepted(n)) && !r.p.past.onlyForgotten(n, g)
		if !counted && !g.givenUp && g.reaches != columnar.MinTime && g.reaches >= needed {
			g.ofFormerWindows = true
			gaps = append(gaps, g)
		}
	}
	return gaps
}

// formerlyNeeded returns the earliest event time of the input on which stored state with the given layout depends. It
// returns MaxTime if the edited operator still needs as much input. open is the earliest event time that the operator
// accepts.
func formerlyNeeded(p past, n *dsl.Node, layout statelayout.Layout, open int64) int64 {
	if layout.Equal(n.Op.StateLayout) {
		return columnar.MaxTime
	}
	if plan.FiltersByClock(n) {
		return firstKept(n, layout)
	}
	if plan.DropsFinalWindows(n) {
		if p.last.Operators.HasForgotten(n) || slices.ContainsFunc(layout.Input(0).Key, isWindowBound) {
			return columnar.MaxTime
		}
		return columnar.MinTime
	}
	reach, bounded := reachOfLayout(layout)
	switch timing := n.Op.Timing; {
	case timing == nil || timing.Grid != "" && layout.Window == n.Op.StateLayout.Window:
		return columnar.MaxTime
	case !bounded:
		return columnar.MinTime
	case reach == 0:
		return columnar.MaxTime
	}
	return eventtime.Sub(open, reach)
}

// isWindowBound reports whether a key's column is, or is computed from, a bound of the input's windows.
func isWindowBound(c statelayout.Column) bool {
	return strings.Contains(c.Name, "window_") || strings.Contains(c.Formula.Text, "window_")
}

// reachOfLayout returns the greatest age of the rows in state with the given layout, in microseconds before the
// earliest event time that the operator accepts. bounded is false if the rows can have any age.
func reachOfLayout(layout statelayout.Layout) (reach int64, bounded bool) {
	w := layout.Window
	switch {
	case w.Corrected:
		return 0, false
	case layout.JoinsTable(), w.Kind == statelayout.Interval, w.Kind == statelayout.Tumbling, w.Kind == statelayout.OfInput, w.Kind == statelayout.Next:
		return 0, true
	case w.Kind == statelayout.Cumulative:
		w.Size = w.Grid.Length
	case w.Kind != statelayout.Hopping && w.Kind != statelayout.Last:
		return 0, false
	}
	grid, err := calendar.NewGrid(w.Size.Calendar(), calendar.Period{}, time.UTC)
	if err != nil {
		return 0, false
	}
	return grid.Longest(), true
}

// isOnlyCopy reports whether the state of a removed part of a query may be the only copy of results: the part needs all
// rows of its streams, and some rows may be gone. Nothing records which sources the part has read, so all sources
// count.
func (r *rebuildPlanner) isOnlyCopy(ctx context.Context, s *OperatorState) (bool, error) {
	p := r.p
	recorded, layout := p.Recorded.Epoch.Fingerprints, p.stored[s.stableName].layout
	if recorded == nil || recorded.Parts[s.stableName] == "" || layout == nil {
		return false, nil
	}
	if _, bounded := reachOfLayout(layout.Layout); bounded {
		return false, nil
	}
	for name := range committed.RemovedSources(p.Recorded, p.last.Names.StableNames) {
		if p.past.queryOf(name) == "" {
			return true, nil
		}
	}
	for _, f := range p.plan.Sources {
		if f.Head.PartOf != "" || p.plan.IsTableSource(f.Head) {
			continue
		}
		read, err := p.replays.of(ctx, f.Head)
		if err != nil || len(read.gaps) > 0 {
			return err == nil, err
		}
	}
	return false, nil
}
