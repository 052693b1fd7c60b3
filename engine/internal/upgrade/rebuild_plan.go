package upgrade

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/text/shell"
)

// rebuildPlanner decides what becomes of each operator's state, from the sources downstream. It implements the table in
// doc.go.
type rebuildPlanner struct {
	p      *planner
	states map[*dsl.Node]*OperatorState
	queue  []*dsl.Node // the operators whose fate is not decided yet

	rebuilt  []*dsl.Node
	reloaded []*dsl.Node // operators that lose the rows of their streams, and get their tables again
}

// planOperators decides the fates of changed operators. It adds the plans for the sources that have a verdict.
func planOperators(ctx context.Context, p *planner, operators []OperatorState) ([]OperatorState, error) {
	r := &rebuildPlanner{p: p, states: map[*dsl.Node]*OperatorState{}}
	for i := range operators {
		if s := &operators[i]; s.node != nil {
			r.states[s.node] = s
		}
	}
	for _, f := range p.plan.Stages {
		r.queue = append(r.queue, f.Head)
	}
	sources, err := r.planSourceVerdicts(ctx)
	for ; err == nil && len(r.queue) > 0; r.queue = r.queue[1:] {
		err = r.decideOperator(ctx, r.states[r.queue[0]])
	}
	for i := range operators {
		if s := &operators[i]; err == nil && s.node == nil && s.change == unusable {
			err = r.decideRemoved(ctx, s)
		}
	}
	if err == nil {
		err = r.checkReloads(ctx, operators)
	}
	r.setReopening(r.rebuilt)
	all := append(sources, operators...)
	markWaiting(all)
	return all, err
}

// decideOperator decides the fate of one operator, and of the operators that must be rebuilt together with it.
func (r *rebuildPlanner) decideOperator(ctx context.Context, s *OperatorState) error {
	p, n := r.p, s.node
	if s.change == unchanged || s.decided || slices.Contains(r.rebuilt, n) || slices.Contains(r.reloaded, n) {
		return nil
	}
	s.decided = true
	droppedPart := n.PartOf != "" && s.change == unfit && p.policy.drops(s.Operator) && !p.rebuildRequested(n)
	requested := s.follows && !droppedPart || p.rebuildRequested(n) || s.cause == hasForgotten && r.readerDecided(n)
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
		if converts, err := r.planConversion(ctx, s, requested); converts || err != nil {
			return err
		}
	}
	u, err := r.unitOf(ctx, n)
	if err != nil {
		return err
	}
	s.incomplete = s.change == unfit && len(u.lost)+len(u.lacking) > 0
	s.implied = !requested && (r.followsColumns(s, u) || r.buildsUnasked(n, u))
	requested = requested || s.implied
	if requested && s.change == unfit {
		s.lacked = u.lackedColumns(n)
	}
	consents := len(u.lost) == 0 || p.policy.AcceptGap
	if s.change == unfit && p.policy.drops(s.Operator) && slices.ContainsFunc(n.Inputs, hasConstants) { // only a rebuild restores the constant rows
		requested, consents = true, true
	}
	obstacle := r.obstacle(s, u, requested && consents)
	if sink := r.sinkInTheWay(s, u); sink != nil && obstacle == "" {
		obstacle = fmt.Sprintf("sink %s cannot be rebuilt in place (give it %s)", sink.Name, newTargetFor(r.p.past, sink))
	}
	switch {
	case s.change == unfit && s.acceptsNulls && len(u.lost) > 0 && !p.policy.drops(s.Operator):
		s.keepWithNulls()
	case s.change == stale && obstacle != "":
		s.Reason, s.warn = s.Reason+"; it cannot be rebuilt, because "+obstacle, true
	case obstacle != "":
		s.Reason, s.Remedy = s.Reason+"; it cannot be rebuilt, because "+obstacle, r.keepStateRemedy(n)
		r.drop(s)
	case requested && consents:
		r.acceptRebuild(s, u)
	case p.policy.drops(s.Operator):
		r.drop(s)
	default:
		r.refuse(s, u)
	}
	return nil
}

// buildsUnasked reports whether a new operator is built from the input without a flag, because that costs nothing but time.
func (r *rebuildPlanner) buildsUnasked(n *dsl.Node, u *rebuildUnit) bool {
	past := r.p.past
	return past.needsEarlierRows(n) && !r.p.policy.drops(n.Name) && len(u.lost)+len(u.lacking) == 0 && !slices.ContainsFunc(u.members, past.existed) && !past.wouldRepeatRows(n)
}

// obstacle returns why an operator is not rebuilt whatever the flags, or "". State that fits is never replaced by state
// that lacks more input. wanted is set if the flags would otherwise allow the rebuild.
func (r *rebuildPlanner) obstacle(s *OperatorState, u *rebuildUnit, wanted bool) string {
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
func (r *rebuildPlanner) sinkInTheWay(s *OperatorState, u *rebuildUnit) *dsl.Node {
	if s.change != stale {
		return nil
	}
	return unreplaceableSink(r.p, r.p.plan.KeyedFrom(u.members...))
}

// remedyOf returns prefix and the remedy of the gaps, if they all have the same remedy. Otherwise it returns "". gaps
// must not be empty.
func remedyOf(gaps []gap, prefix string) string {
	if slices.ContainsFunc(gaps, func(g gap) bool { return g.remedy != gaps[0].remedy }) || gaps[0].remedy == "" {
		return ""
	}
	return prefix + gaps[0].remedy
}

// advise suggests --rebuild-state for stale state, if that flag would rebuild it.
func (r *rebuildPlanner) advise(ctx context.Context, s *OperatorState) {
	if !r.p.advises && !s.warn || s.absent {
		return
	}
	u, err := r.unitOf(ctx, s.node)
	if err != nil || r.obstacle(s, u, true) != "" { // the state is usable, so an error of a source is ignored
		return
	}
	first := ""
	if sink := r.sinkInTheWay(s, u); sink != nil {
		first = fmt.Sprintf("give sink %s %s, and ", sink.Name, newTargetFor(r.p.past, sink))
	}
	s.Remedy = fmt.Sprintf("to recompute it from the input, %srun with --rebuild-state %s", first, s.Operator)
}

// acceptRebuild makes the run rebuild a unit. The operators that have read the unit's results as a stream become stale.
func (r *rebuildPlanner) acceptRebuild(s *OperatorState, u *rebuildUnit) {
	r.rebuilt = without(union(r.rebuilt, u.members), u.emptied)
	r.reloaded = without(union(r.reloaded, u.emptied), r.rebuilt)
	s.Fate = StateRebuilt
	s.Refused, s.Remedy = false, ""
	s.rebuilds, s.reloads = without(u.members, u.emptied), u.emptied
	if !s.follows || s.change == unfit {
		s.Reads = u.reads()
		s.Reason += "; the run reads " + u.describeInput(s)
	}
	if shortfall := u.shortfall("it will be incomplete"); shortfall != "" {
		s.Reason += shortfall
		s.warn = true
	}
	s.warn = explainOtherColumns(r.p.past, s) || s.warn || slices.ContainsFunc(s.Reads, func(r Reread) bool { return r.Changed })
	for _, n := range r.p.plan.KeyedFrom(u.members...) {
		if other := r.states[n]; other != s && other.change != unusable && (!s.implied || slices.Contains(u.members, n)) {
			r.markDownstream(other, s, slices.Contains(u.members, n))
		}
	}
}

// markDownstream updates the plan of an operator that is downstream of a rebuild. A member of the rebuild's unit is
// rebuilt with it. Any other operator is queued to be decided again.
func (r *rebuildPlanner) markDownstream(s, upstream *OperatorState, member bool) {
	if s.follows && !member || s.Fate == StateLost && s.dropped && !member || s.Fate == StateRebuilt && !s.Refused {
		return
	}
	s.follows = true
	if s.change == unfit {
		s.Reason = s.cause
	} else {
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
	s.Fate, s.decided = StateKept, false
	r.queue = append(r.queue, s.node)
}

// refuse keeps the run from starting, and lists the flags from which the user can choose.
func (r *rebuildPlanner) refuse(s *OperatorState, u *rebuildUnit) {
	s.Fate, s.Refused = StateRebuilt, true
	s.Reads, s.rebuilds = u.reads(), r.p.plan.KeyedFrom(u.members...)
	explainOtherColumns(r.p.past, s)
	if plan.HasClockTimers(s.node) {
		s.Reason += "; in a rebuild, " + timersRestart
	}
	flags, reads := "--rebuild-state "+s.Operator, u.describeInput(s)
	if shortfall := u.shortfall("a rebuild would be incomplete"); shortfall != "" {
		s.Reason += shortfall
		reads += ", all the same"
	}
	if len(u.lost) > 0 {
		flags += " --accept-gap"
		reads += remedyOf(u.lost, "; to need no --accept-gap, ")
	}
	if r.p.changesKind(s.node) {
		s.Remedy = r.p.kindRemedies(s.node, flags, reads)
		return
	}
	if r.p.past.needsEarlierRows(s.node) {
		if r.p.past.wouldRepeatRows(s.node) {
			reads += ", which can give its sinks the latest rows a second time"
		}
		s.Remedy = fmt.Sprintf("run with %s to read %s; or with --drop-state %s to begin empty", flags, reads, s.Operator)
		return
	}
	s.Remedy = fmt.Sprintf("run with %s to read %s; with --drop-state %s to discard its state; or %s", flags, reads, s.Operator, r.keepStateRemedy(s.node))
	if len(u.lost) > 0 && u.keepsRecentRows(s.node) {
		s.Remedy += "; to compute it from the remaining input instead, run " + shell.Rewind(r.p.plan.Graph.Name, "earliest --accept-gap")
	}
	if way := r.wayToKeep(s); len(u.lost) > 0 && way != "" {
		s.Remedy = "to keep its state, " + way + "; or " + s.Remedy
	}
}

func (r *rebuildPlanner) keepStateRemedy(n *dsl.Node) string {
	if r.p.past.interrupted(n) {
		return "nothing can bring its old state back"
	}
	if r.p.changesKind(n) {
		return r.p.keepKindRemedy(n)
	}
	return r.p.keepStateRemedy()
}

// markWaiting marks the operators that would be rebuilt only as part of a rebuild that is refused.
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

// rebuildRefused reports whether an operator is part of at least one rebuild, and all those rebuilds are refused.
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
