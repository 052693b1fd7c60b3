package upgrade

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/operators/columnar"
)

// planDroppedRows decides what becomes of the rows in a sink's target when the state of its table is dropped. They are
// often the only copy of earlier results, so they stay, unless they would contradict the new rows.
func (p *planner) planDroppedRows(s *OperatorState, c *sinkChange, operators []OperatorState) {
	s.warn = true
	outdated := outdatesRows(c.table, operators) && (plan.KeepsAllRows(c.table) || sweepsOpenWindows(p.plan, c.sink))
	// As in planStaleKeys, --drop-state SINK spares what others have written to a remote table.
	spared := c.sink.Sink.Topic == "" && p.policy.drops(s.Operator)
	switch {
	case !p.plan.ListsOwnKeys(c.sink):
	case outdated && !spared && c.was.Table == c.now.Table:
		s.refresh.stale = sweepStale
		s.Reason = fmt.Sprintf("the state of %s is dropped; keys that the table lacks are deleted from its target", c.table.Name)
		if plan.DropsFinalWindows(c.table) {
			s.Reason += ", except final windows"
		}
	case comesFromSnapshots(p.plan, c.table): // the target then looks complete
		s.Reason += fmt.Sprintf("; to delete those that the table lacks, run %s afterwards", shell.Rewind(p.plan.Graph.Name, "earliest"))
	}
}

// outdatesRows reports whether a dropped table's old rows would be wrong beside its new rows. That is so if the table
// is a ranking, if its rows leave by the clock, or if it is computed again from tables that lack no other rows.
func outdatesRows(n *dsl.Node, operators []OperatorState) bool {
	reloaded := func(n *dsl.Node) bool {
		return slices.ContainsFunc(operators, func(s OperatorState) bool { return slices.Contains(s.reloads, n) })
	}
	lacksRows := func(origin *dsl.Node) bool {
		dropped := reloaded(origin) || slices.ContainsFunc(operators, func(s OperatorState) bool { return s.node == origin && s.Fate == StateLost })
		return dropped && !outdatesRows(origin, operators) || !plan.KeepsAllRows(origin) && !plan.DropsFinalWindows(n)
	}
	return isRanking(n) || plan.FiltersByClock(n) || reloaded(n) && plan.ReadsOnlyTables(n) && !slices.ContainsFunc(plan.Origins(n), lacksRows)
}

// isRanking reports whether an operator selects several of its input rows for each key. It reports false if the key has
// a timestamp or a date, since the groups of earlier times are final results.
func isRanking(n *dsl.Node) bool {
	if n.Table == nil || len(n.Op.Key) != 1 || n.Op.Through == nil || slices.Equal(n.Table.Key, n.Op.Key[0]) {
		return false
	}
	return !slices.ContainsFunc(n.Schema.Columns, func(c columnar.Column) bool {
		return slices.Contains(n.Op.Key[0], c.Name) && (c.Type.Kind == columnar.Timestamp || c.Type.Kind == columnar.Date)
	})
}

// comesFromSnapshots reports whether all sources of a table are tables of databases that can be read again.
func comesFromSnapshots(p *plan.Plan, table *dsl.Node) bool {
	return !slices.ContainsFunc(plan.UpstreamOf(p.Graph, []*dsl.Node{table}), func(n *dsl.Node) bool { return n.Kind == dsl.Source && !n.Source.ReplaysAhead })
}
