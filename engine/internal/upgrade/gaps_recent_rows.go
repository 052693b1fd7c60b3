package upgrade

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
)

// A filter by the clock needs only the rows that the clock has not passed, and dedup only those that can still suppress
// one. An older gap costs them nothing.
//
// If a gap does reach the rows that a filter holds, it keeps them, and a column that they lack is null in them. That
// changes the column's type, so it is planned and recorded like a late call; see convert_late_calls.go.

// firstKept is plan.FirstKept at the present time, by which a backfill judges its rows.
func firstKept(n *dsl.Node, layout string) int64 {
	return plan.FirstKept(n, layout, time.Now().UnixMicro())
}

// suppressesFor returns the time in which a row of dedup suppresses others, and 0 for any other operator.
func suppressesFor(n *dsl.Node) int64 {
	if d, ok := plan.As[operator.Deduplicator](n); ok {
		return d.Within()
	}
	return 0
}

// replaysKeptRows reports whether a backfill gives a filter by the clock all rows that its state holds.
func (b *backfillPlan) replaysKeptRows(n *dsl.Node) bool {
	at, known := b.finder.past.last.EmittedBy(n)
	layout, hasState := b.graph.layouts[n]
	return plan.FiltersByClock(n) && known && hasState && len(b.unreadable(n)) == 0 &&
		reachOf(b.allGapsOf(n)) < plan.FirstKept(n, layout.Text, at)
}

// keepsRecentRows reports whether an operator is a filter by the clock that gets its own rows in place of its stream.
func (u *rebuildUnit) keepsRecentRows(n *dsl.Node) bool {
	return plan.FiltersByClock(n) && u.graph.lacking[n] != ""
}

// describeInput is describeReads for the rebuild of an operator.
func (u *rebuildUnit) describeInput(s *OperatorState) string {
	if len(s.Reads) == 0 && u.keepsRecentRows(s.node) {
		return "only the rows that it holds"
	}
	return describeReads(s.Reads)
}

// lackedColumns returns the columns for want of which a filter by the clock cannot keep its rows over a gap.
func (u *rebuildUnit) lackedColumns(n *dsl.Node) (names []string) {
	layout, hasState := u.graph.layouts[n]
	if !plan.FiltersByClock(n) || !hasState || len(u.lost) == 0 || u.replaysKeptRows(n) || !u.graph.replaysStream(n) {
		return nil
	}
	lister, _ := plan.As[operator.Lister](n)
	rows, calls := lister.StoredRows(layout, 0), callsOf(n)
	if rows == nil {
		return nil
	}
	for _, c := range n.Inputs[0][0].Schema().Columns {
		switch at := rows.Schema.Index(c.Name); {
		case at < 0 && c.Type.Nullable, at >= 0 && fits(rows.Schema.Columns[at].Type, c.Type):
		case at < 0 && slices.ContainsFunc(calls, func(call operator.Call) bool { return call.ID == c.Name }):
			names = append(names, c.Name)
		default:
			return nil
		}
	}
	return names
}

// addLateColumns adds the late columns of a filter by the clock, unless something behind it does not allow null there.
// The filter is then built from what is left.
func (all LateCalls) addLateColumns(g *dsl.Graph, n *dsl.Node, columns []string) (added bool) {
	trial := maps.Clone(all)
	trial[n.Name] = maps.Clone(all[n.Name])
	for _, name := range columns {
		trial.add(n, name, operator.Accepted)
	}
	if _, err := g.WithLateCalls(trial); err != nil {
		return false
	}
	all[n.Name] = trial[n.Name]
	return true
}
