package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// planStaleSources adds the plans for the sources that have a verdict. The operators that are rebuilt with a
// source need no plan of their own.
func (p *planner) planStaleSources(ctx context.Context, operators []OperatorState) ([]OperatorState, error) {
	var sources []OperatorState
	for _, n := range p.staleNodes() {
		if n.Kind != dsl.Source {
			continue
		}
		s := p.staleState(n)
		switch {
		case n.Source.ReplaysAhead:
			if err := p.planSnapshot(ctx, &s, n); err != nil {
				return nil, err
			}
		case p.remedyRequested(n):
			s.Fate = StateLost
			s.Refused = false
			s.Remedy = ""
			s.Reason += "; it continues without the changes that it has missed"
		}
		for i := range operators {
			o := &operators[i]
			if slices.ContainsFunc(slices.Concat(s.rebuilds, s.reloads), func(n *dsl.Node) bool { return p.last.StableName(n) == o.as }) && o.Fate != StateLost {
				*o = OperatorState{Operator: o.Operator, Entries: o.Entries, as: o.as, Fate: StateRebuilt, Reason: "it holds rows of " + n.Name}
			}
		}
		sources = append(sources, s)
	}
	return append(sources, operators...), nil
}

// planSnapshot plans to read the table of a stale source again, and to rebuild what follows it.
//
// If the table is joined with a stream that cannot be read again, only tables are rebuilt. The join loads its
// table anew, which costs it the stream's rows that wait, and the state behind it stays.
func (p *planner) planSnapshot(ctx context.Context, s *OperatorState, n *dsl.Node) error {
	rebuilt, reloaded := p.withKeptAhead(p.plan.KeyedFrom(n)), []*dsl.Node(nil)
	reads, err := p.rereads(ctx, rebuilt, nil)
	if errors.As(err, new(notRebuildable)) {
		for from, more := []*dsl.Node(nil), []*dsl.Node{n}; len(more) > 0; more = p.keptAhead(rebuilt, reloaded) {
			from = append(from, more...)
			rebuilt, reloaded = holdersOf(p.plan, from...)
		}
		reads, err = p.rereads(ctx, rebuilt, reloaded)
	}
	switch cannot, impossible := errors.AsType[notRebuildable](err); {
	case impossible:
		s.Remedy = fmt.Sprintf("it cannot be rebuilt, because %s; to start over, run `millrace cleanup`, and then the pipeline under another name", cannot)
	case len(reloaded) > 0 && !(p.policy.AcceptGap && p.remedyRequested(n)):
		s.Remedy = strings.TrimSuffix(s.Remedy, " --accept-gap") +
			" --accept-gap, since " + describeReloads(reloaded)
	case !p.remedyRequested(n): // the verdict says more than an error of the source
	case err != nil:
		return err
	default:
		s.Fate = StateRebuilt
		s.Refused = false
		s.Remedy = ""
		s.Reads = reads
		s.rebuilds = rebuilt
		s.reloads = reloaded
		s.Reason += "; the run reads " + s.describeReads()
		if len(reloaded) > 0 {
			s.Reason, s.warn = s.Reason+"; "+describeReloads(reloaded), true
		}
	}
	return nil
}

// describeReloads says what the rebuild of a table does to its joins with streams.
func describeReloads(joins []*dsl.Node) string {
	var names []string
	for _, n := range joins {
		names = append(names, n.Name)
	}
	return fmt.Sprintf("the table is loaded into %s again, but the stream is not: earlier results stay, and if rows of the stream still wait there, they are lost", strings.Join(names, ", "))
}

// holdersOf returns the operators whose state holds rows of some tables: the tables that are computed from
// them, and the joins of those with streams.
func holdersOf(p *plan.Plan, from ...*dsl.Node) (tables, joins []*dsl.Node) {
	carries := map[*dsl.Node]bool{}
	for _, n := range p.Graph.Nodes {
		fed := slices.ContainsFunc(slices.Concat(n.Inputs...), func(e dsl.Edge) bool { return carries[e.From] && !plan.CarriesRejected(e) })
		switch {
		case !fed && !slices.Contains(from, n) || plan.EmitsChanges(n):
		case !plan.Keyed(n):
			carries[n] = true
		case n.Table != nil:
			carries[n], tables = true, append(tables, n)
		default:
			joins = append(joins, n)
		}
	}
	return tables, joins
}
