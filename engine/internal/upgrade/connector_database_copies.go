package upgrade

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/copies"
	"github.com/millrace/millrace/operators/columnar"
)

// A source of many tables copies a database; see package dbcopy. It has no state in the engine, and reads tables again
// by itself while the pipeline runs. A take-over only renews the source's position, if the source has a verdict or is
// rewound.

func hasManyTables(n *dsl.Node) bool { return copies.SourceOf(n) == n }

// planCopies reports what a run does with each source of many tables and its sinks. It skips nodes that have a verdict.
func (p *planner) planCopies() (all []OperatorState) {
	for _, n := range p.plan.Graph.Nodes {
		if copies.SourceOf(n) == nil || p.verdicts[n].Reason != "" {
			continue
		}
		s := OperatorState{Operator: n.Name, Source: n.Kind == dsl.Source, Sink: n.Kind == dsl.Sink, Fate: StateRefreshed}
		switch tables := copies.TablesToRebuild(n, p.asked.Rebuild, p.policy.rebuilds(n.Name)); {
		case s.Sink && slices.Contains(p.asked.Rebuild, n.Name):
			s.Reason = "it takes over the tables in its target that something else has filled, and replaces their rows"
		case s.Sink || p.last.Positions.IsUnread(n):
			continue
		case tables == nil:
			s.Fate, s.Reason = StateKept, "it continues from its position, and reads the tables that are new or that a sink lacks"
		case slices.Contains(tables, ""):
			s.Reason = "all its tables are read again"
		default:
			s.Reason = "it reads " + strings.Join(tables, ", ") + " again"
		}
		all = append(all, s)
	}
	return all
}

// namesCopy reports whether a value of --rebuild-state concerns a source of many tables or its sink.
func (p *planner) namesCopy(name string) bool {
	return slices.ContainsFunc(p.plan.Graph.Nodes, func(n *dsl.Node) bool {
		return copies.SourceOf(n) != nil && n.Name == name || hasManyTables(n) && copies.TablesToRebuild(n, []string{name}, name == AllOperators) != nil
	})
}

// positionCopy plans the rewind of a source of many tables, whose database has only the present rows.
func (r *rewind) positionCopy(s *sourcePlan) {
	switch {
	case r.to == columnar.MinTime:
		r.renewing[s.node] = r.verdicts[s.node]
		s.effect.Effect = "all its tables are read again from new snapshots"
	case len(r.plan.Sources) == 1:
		r.refuse(s.node, "a database cannot be read from a time; to read its tables again, rewind to earliest, or run with --rebuild-state %s", s.node.Name)
	default:
		s.effect.Effect = "a database cannot be read from a time, so it keeps its position"
	}
}
