package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// rebuilds decides what becomes of each operator, from the sources down; see the package's table.
type rebuilds struct {
	p      *planner
	states map[*dsl.Node]*OperatorState
	queue  []*dsl.Node // the operators that are yet to be judged

	rebuilt  []*dsl.Node
	reloaded []*dsl.Node // they lose the rows of their streams, and get their tables again
}

// planOperators decides the fates of changed operators. It adds the plans for the sources that have a verdict.
func planOperators(ctx context.Context, p *planner, operators []OperatorState) ([]OperatorState, error) {
	r := &rebuilds{p: p, states: map[*dsl.Node]*OperatorState{}}
	for i := range operators {
		if s := &operators[i]; s.node != nil {
			r.states[s.node] = s
		} else if s.change == unusable {
			s.markLost(p.policy)
		}
	}
	for _, f := range p.plan.Stages {
		r.queue = append(r.queue, f.Head)
	}
	sources, err := r.judgeSources(ctx)
	for ; err == nil && len(r.queue) > 0; r.queue = r.queue[1:] {
		err = r.judge(ctx, r.states[r.queue[0]])
	}
	if err == nil {
		err = r.checkReloads(ctx, operators)
	}
	all := append(sources, operators...)
	markWaiting(all)
	return all, err
}

// judge decides the fate of one operator, and of those that can be rebuilt only with it.
func (r *rebuilds) judge(ctx context.Context, s *OperatorState) error {
	p, n := r.p, s.node
	if s.change == unchanged || s.judged || slices.Contains(r.rebuilt, n) || slices.Contains(r.reloaded, n) {
		return nil
	}
	s.judged = true
	requested := s.follows || p.rebuildRequested(n)
	if s.change == unusable {
		r.drop(s)
		return nil
	}
	if s.change == stale && !requested {
		r.advise(ctx, s)
		return nil
	}
	if s.conversion != nil {
		requested = requested || r.followsRequestedColumns(n) && len(s.conversion.added) > 0
		if converts, err := r.judgeColumns(ctx, s, requested); converts || err != nil {
			return err
		}
	}
	u, err := r.unitOf(ctx, append(renewedSources(p.past, p.policy, n), n)...)
	if err != nil {
		return err
	}
	s.implied = !requested && r.followsColumns(s, u)
	requested = requested || s.implied
	consents := len(u.lost) == 0 || p.policy.AcceptGap
	obstacle := r.obstacle(s, u, requested && consents)
	if sink := r.sinkInTheWay(s, u); sink != nil && obstacle == "" {
		obstacle = fmt.Sprintf("sink %s cannot be rebuilt in place (give it %s)", sink.Name, newTargetFor(r.p.past, sink))
	}
	switch {
	case s.change == unfit && s.takesNulls && len(u.lost) > 0 && !p.policy.drops(s.Operator):
		s.keepWithNulls()
	case s.change == stale && obstacle != "":
		s.Reason, s.warn = s.Reason+"; it cannot be rebuilt, because "+obstacle, true
	case obstacle != "":
		s.Reason, s.Remedy = s.Reason+"; it cannot be rebuilt, because "+obstacle, r.wayBack(n)
		r.drop(s)
	case requested && consents:
		r.begin(s, u)
	case p.policy.drops(s.Operator):
		r.drop(s)
	default:
		r.refuse(s, u)
	}
	return nil
}

// obstacle returns why an operator is not rebuilt whatever the flags, or "". State that fits is never replaced by
// less. wanted is set if the flags suffice otherwise.
func (r *rebuilds) obstacle(s *OperatorState, u *rebuild, wanted bool) string {
	switch {
	case u.blocked != "":
		return u.blocked
	case slices.Contains(u.emptied, s.node) && (s.change == stale || !wanted):
		return describeGaps(slices.Concat(u.lost, u.lacking))
	case s.change != stale:
		return ""
	case u.graph.lacking[s.node] != "":
		return "a part of its input is gone; its state stays as it is"
	case len(u.lost) > 0:
		return describeGaps(u.lost) + "; its state stays as it is" + remedyOf(u.lost, ", unless you ")
	case s.onlyLoss && !s.follows && len(u.gapsOf(s.node)) > 0:
		return describeGaps(u.gapsOf(s.node)) + "; its state stays as it is"
	}
	return ""
}

// sinkInTheWay returns a sink that would refuse the run if state that fits were rebuilt, or nil.
func (r *rebuilds) sinkInTheWay(s *OperatorState, u *rebuild) *dsl.Node {
	if s.change != stale {
		return nil
	}
	return unreplaceableSink(r.p, r.p.plan.KeyedFrom(u.members...))
}

// remedyOf returns what closes all of some gaps, after a prefix, or "".
func remedyOf(gaps []gap, prefix string) string {
	if slices.ContainsFunc(gaps, func(g gap) bool { return g.remedy != gaps[0].remedy }) || gaps[0].remedy == "" {
		return ""
	}
	return prefix + gaps[0].remedy
}

// advise names the flag that rebuilds stale state, if it would.
func (r *rebuilds) advise(ctx context.Context, s *OperatorState) {
	if !r.p.advises && !s.warn || s.absent {
		return
	}
	u, err := r.unitOf(ctx, s.node)
	if err != nil || r.obstacle(s, u, true) != "" { // the state is usable whatever a source says
		return
	}
	first := ""
	if sink := r.sinkInTheWay(s, u); sink != nil {
		first = fmt.Sprintf("give sink %s %s, and ", sink.Name, newTargetFor(r.p.past, sink))
	}
	s.Remedy = fmt.Sprintf("to recompute it from the input, %srun with --rebuild-state %s", first, s.Operator)
}

// begin makes the run rebuild a unit. The operators that have taken its results as a stream are stale then.
func (r *rebuilds) begin(s *OperatorState, u *rebuild) {
	r.rebuilt = without(union(r.rebuilt, u.members), u.emptied)
	r.reloaded = without(union(r.reloaded, u.emptied), r.rebuilt)
	s.Fate = StateRebuilt
	s.Refused, s.Remedy = false, ""
	s.rebuilds, s.reloads = without(u.members, u.emptied), u.emptied
	if !s.follows || s.hadChange {
		s.Reads = u.reads()
		s.Reason += "; the run reads " + describeReads(s.Reads)
	}
	if gaps := slices.Concat(u.lost, u.lacking); len(gaps) > 0 {
		s.Reason += "; results will lack rows, because " + describeGaps(gaps)
		s.warn = true
	}
	s.warn = s.warn || slices.ContainsFunc(s.Reads, func(r Reread) bool { return r.Changed })
	for _, n := range r.p.plan.KeyedFrom(u.members...) {
		if other := r.states[n]; other != s && other.change != unusable && (!s.implied || slices.Contains(u.members, n)) {
			r.follow(other, s, slices.Contains(u.members, n))
		}
	}
}

// follow notes that an operator is downstream of a rebuild, or a member of it.
func (r *rebuilds) follow(s, upstream *OperatorState, member bool) {
	if s.follows && !member || s.Fate == StateLost && s.dropped && !member || s.Fate == StateRebuilt && !s.Refused {
		return
	}
	s.follows, s.hadChange = true, s.change == unfit
	if s.change != unfit {
		s.set(stale, "it depends on results of "+upstream.Operator)
		if upstream.Source {
			s.Reason = "it holds rows of " + upstream.Operator
		}
	}
	s.Refused, s.Remedy = false, ""
	s.rebuilds, s.Reads = nil, nil
	s.converted, s.LateColumns = false, nil
	if member {
		s.Fate = StateRebuilt
		s.warn, s.dropped = false, false
		return
	}
	if s.judged && s.change == unfit {
		s.Reason, _, _ = strings.Cut(s.Reason, "; ")
	}
	s.Fate, s.judged = StateKept, false
	r.queue = append(r.queue, s.node)
}

// refuse keeps the run from starting until the user has chosen.
func (r *rebuilds) refuse(s *OperatorState, u *rebuild) {
	s.Fate, s.Refused = StateRebuilt, true
	s.Reads, s.rebuilds = u.reads(), r.p.plan.KeyedFrom(u.members...)
	flags, reads := "--rebuild-state "+s.Operator, describeReads(s.Reads)
	if gaps := slices.Concat(u.lost, u.lacking); len(gaps) > 0 {
		s.Reason += "; a rebuild would lack rows, because " + describeGaps(gaps)
		reads += ", and do without them"
	}
	if len(u.lost) > 0 {
		flags += " --accept-gap"
		reads += remedyOf(u.lost, "; to need no --accept-gap, ")
	}
	s.Remedy = fmt.Sprintf("run with %s to read %s; with --drop-state %s to discard its state; or %s", flags, reads, s.Operator, r.wayBack(s.node))
}

func (r *rebuilds) wayBack(n *dsl.Node) string {
	if r.p.past.interrupted(n) {
		return "nothing can bring its old state back"
	}
	return r.p.wayBack()
}

// drop gives up an operator's state, which the run refuses unless the policy allows it. That discards what the operator
// has from streams, but not its tables: it is reloaded. The tables that are computed from it follow.
func (r *rebuilds) drop(s *OperatorState) {
	s.markLost(r.p.policy)
	if n := s.node; n.Table != nil || len(n.TableInputs()) > 0 {
		r.reload(n)
	}
}

func (r *rebuilds) reload(n *dsl.Node) {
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
		if holder.change != unfit {
			holder.Reason = "it holds rows of a table whose state is dropped"
		}
		switch {
		case holder.change == unfit:
		case plan.ReadsOnlyTables(f.Head) || holder.absent && holder.change == unchanged:
			holder.Fate = StateRebuilt
			r.reload(f.Head)
		default: // it holds rows of a stream too, so the user must decide
			holder.change, holder.absent = unfit, false
		}
	}
}

// checkReloads lists the reloaded operators with every state that is lost, unless their tables cannot be read.
func (r *rebuilds) checkReloads(ctx context.Context, all []OperatorState) error {
	var reloaded []*dsl.Node
	for _, n := range r.reloaded {
		if s := r.states[n]; !slices.ContainsFunc(all, func(by OperatorState) bool { return slices.Contains(by.reloads, s.node) }) {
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

// judgeSources returns the plans for the sources that have a verdict.
func (r *rebuilds) judgeSources(ctx context.Context) (sources []OperatorState, _ error) {
	for _, n := range r.p.staleNodes() {
		if n.Kind != dsl.Source {
			continue
		}
		s := r.p.staleState(n)
		if n.Source.ReplaysAhead {
			if err := r.judgeSnapshot(ctx, &s, n); err != nil {
				return nil, err
			}
		} else if r.p.remedyRequested(n) {
			s.Fate = StateLost
			s.Refused, s.Remedy = false, ""
			s.Reason += "; it continues without the changes that it has missed"
		}
		sources = append(sources, s)
	}
	return sources, nil
}

// judgeSnapshot plans to read the table of a stale source again, and to rebuild its holders.
func (r *rebuilds) judgeSnapshot(ctx context.Context, s *OperatorState, n *dsl.Node) error {
	requested := r.p.remedyRequested(n)
	u, err := r.unitOf(ctx, n)
	switch {
	case err != nil && requested:
		return err
	case err != nil: // the verdict says more than an error of the source
	case u.blocked != "":
		s.Remedy = fmt.Sprintf("it cannot be rebuilt, because %s; to start over, run `millrace cleanup`, and then the pipeline under another name", u.blocked)
	case len(u.lost) > 0 && !(requested && r.p.policy.AcceptGap):
		s.Remedy = strings.TrimSuffix(s.Remedy, " --accept-gap") + " --accept-gap, since a rebuild lacks rows: " + describeGaps(u.lost)
	case requested:
		r.begin(s, u)
	}
	return nil
}

// markWaiting marks the operators that only a refused rebuild includes.
func markWaiting(all []OperatorState) {
	for i := range all {
		s := &all[i]
		if s.waits = s.node != nil && rebuildRefused(all, s.node); !s.waits || s.change > stale {
			continue
		}
		by := slices.IndexFunc(all, func(by OperatorState) bool { return slices.Contains(by.rebuilds, s.node) })
		s.Fate = StateRebuilt
		s.Reason, s.Remedy = "it depends on results of "+all[by].Operator, ""
	}
}

// rebuildRefused reports whether an operator is part of a rebuild, but of none that the run would begin.
func rebuildRefused(all []OperatorState, n *dsl.Node) (refused bool) {
	for _, s := range all {
		if slices.Contains(s.rebuilds, n) {
			if !s.Refused {
				return false
			}
			refused = true
		}
	}
	return refused
}

// recordLosses makes the next epoch record what operators lack that start without earlier rows. A backfill that
// computes one of them then replaces that.
func recordLosses(p *planner, found []OperatorState) {
	for _, s := range found {
		n, cause := s.node, "its state was dropped"
		if n == nil || !keepsStreams(n) || plan.EmitsChanges(n) || s.Fate == StateRebuilt {
			continue
		}
		if s.verdict == addedLate && !s.dropped {
			cause = "it was added after input was read"
		} else if s.verdict == nullsHeld && s.takesNulls {
			cause = "rows that it held lack a column that was added to its input"
		} else if !s.dropped || s.change == unusable && p.Resume.ReadsAllAgain(p.Recorded, plan.SourcesOf(n), p.plan) {
			continue
		}
		if highest := p.past.highestInto(n); highest != columnar.MinTime {
			p.last.AddLoss(n, p.last.NewLoss(n, cause, firstComplete(n, highest)))
		}
	}
}
