package upgrade

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
)

// Two kinds of operator need only recent input, so an older gap does not harm them. A filter by the clock, whose
// condition uses now(), needs only the rows that the clock has not passed. dedup needs only the rows that can still
// suppress a duplicate.
//
// If a gap does reach the rows that such a filter holds, the filter keeps its stored rows, and a column that they lack
// is null in them. That changes the column's type, so the column is planned and recorded like a late call; see
// convert_late_calls.go.

// firstKept returns plan.FirstKept for the present time, which is the time by which a backfill filters its rows.
func firstKept(n *dsl.Node, layout statelayout.Layout) int64 {
	return plan.FirstKept(n, layout, time.Now().UnixMicro())
}

// suppressesFor returns for how many microseconds a row of dedup suppresses duplicates, and 0 for any other operator.
func suppressesFor(n *dsl.Node) int64 {
	if d, ok := plan.As[operator.Deduplicator](n); ok {
		return d.Within()
	}
	return 0
}

// replaysKeptRows reports whether a backfill gives a filter by the clock all rows that its state holds.
func (b *backfillPlan) replaysKeptRows(n *dsl.Node) bool {
	at, known := b.finder.past.last.Operators.EmittedBy(n)
	layout, hasState := b.graph.layouts[n]
	return plan.FiltersByClock(n) && known && hasState && len(b.unreadable(n)) == 0 &&
		reachOf(b.allGapsOf(n)) < plan.FirstKept(n, layout.Layout, at)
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

// lackedColumns returns the columns that keep a filter by the clock from using its stored rows in place of missing
// input: those rows lack the columns, and the columns do not allow null yet.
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

// addLateColumns records columns of a filter by the clock as late, so that they allow null. It reports false if a node
// downstream does not accept null there. The filter is then built from the input that is left.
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
