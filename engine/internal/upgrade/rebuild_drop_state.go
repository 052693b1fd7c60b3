package upgrade

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// drop plans to discard an operator's state. The run is refused unless --drop-state allows that. The operator loses
// what it has from streams, but is reloaded with its tables. The tables that are computed from it are reloaded too.
func (r *rebuildPlanner) drop(s *OperatorState) {
	s.markLost(r.p.policy)
	if n := s.node; n.Table != nil || len(n.TableInputs()) > 0 {
		r.reload(n)
	}
}

// reload makes the run load an operator's tables again. The operator's new rows will not match the rows that operators
// downstream hold of its table, so those operators are reloaded too, or become unfit.
func (r *rebuildPlanner) reload(n *dsl.Node) {
	r.reloaded = append(r.reloaded, n)
	for _, f := range r.p.plan.Stages {
		holder := r.states[f.Head]
		holds := slices.ContainsFunc(f.Head.Inputs, func(edges []dsl.Edge) bool {
			return plan.IsTable(edges[0]) && slices.ContainsFunc(plan.PathsTo(edges...), func(path plan.TablePath) bool { return path.Origin == n })
		})
		if !holds || f.Head.Op.EmitsChanges || slices.Contains(r.rebuilt, f.Head) || slices.Contains(r.reloaded, f.Head) {
			continue
		}
		if holder.change == unusable || holder.change == unfit && r.p.policy.drops(holder.Operator) {
			continue // it is dropped in its turn
		}
		const cause = "it holds rows of a table whose state is dropped"
		switch {
		case holder.change == unfit:
		case plan.ReadsOnlyTables(f.Head) || holder.absent && holder.change == unchanged:
			holder.Fate, holder.Reason = StateRebuilt, cause
			r.reload(f.Head)
		default: // it holds rows of a stream too, so the user must decide
			holder.set(unfit, cause)
			holder.absent = false
		}
	}
}

// checkReloads attaches the reloaded operators to the plan of each lost state. If their tables cannot be read again, it
// adds that to the plan's reason instead.
func (r *rebuildPlanner) checkReloads(ctx context.Context, all []OperatorState) error {
	var reloaded []*dsl.Node
	for _, n := range r.reloaded {
		if !slices.ContainsFunc(all, func(by OperatorState) bool { return slices.Contains(by.reloads, n) }) { // otherwise a rebuild has planned the reload already
			reloaded = append(reloaded, n)
		}
	}
	if !slices.ContainsFunc(reloaded, func(n *dsl.Node) bool { return len(n.TableInputs()) > 0 }) {
		return nil
	}
	b, err := r.backfillWith(ctx, nil, nil)
	if err != nil {
		return err
	}
	obstacle := b.blocked
	for _, n := range reloaded {
		if gaps := b.unreadable(n); len(gaps) > 0 {
			obstacle = causeOf(gaps)
		}
	}
	if others := without(holdersOf(r.p.plan, snapshotsOf(b.graph)...), b.graph.operators); len(others) > 0 {
		obstacle = fmt.Sprintf("%s would be older than the new snapshot", others[0].Name)
	}
	for i := range all {
		switch s := &all[i]; {
		case s.Fate != StateLost:
		case obstacle != "":
			s.Reason += "; tables cannot be loaded again, because " + obstacle + ", so their present rows will be missing"
		default:
			s.reloads = reloaded
		}
	}
	return nil
}

// recordLosses makes the next epoch record a loss for each operator that starts without earlier rows. If a backfill
// then computes such an operator, it replaces that loss.
func recordLosses(p *planner, found []OperatorState) {
	for _, s := range found {
		n, cause := s.node, "its state was dropped"
		if n == nil || !keepsStreams(n) || plan.EmitsChanges(n) || s.Fate == StateRebuilt {
			continue
		}
		if s.verdict == addedLate && (!s.dropped || s.cause == isNew) {
			cause = "it was added after input was read"
		} else if s.verdict == nullsHeld && s.acceptsNulls {
			cause = "rows that it held lack a column that was added to its input"
		} else if !s.dropped || s.change == unusable && p.Resume.ReadsAllAgain(p.Recorded, plan.SourcesOf(n), p.plan) {
			continue
		}
		if highest := p.past.highestEventTime(n); highest != columnar.MinTime {
			p.last.Provenance.AddLoss(n, p.last.Provenance.NewLoss(n, cause, firstComplete(n, highest)))
		}
	}
}
