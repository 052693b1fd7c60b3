package upgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/internal/contract/operator"
)

// A late call is an aggregate function that was added after some of its input had been deleted. Its column must allow
// null, and that type reaches every operator and sink downstream. So a worker finds the late calls before it opens any
// operator or sink, and plans its file again with them. A take-over only checks that the worker has found the right
// calls, and records them.

// LateCalls holds the rules of late calls, by operator.
type LateCalls map[string]operator.LateCalls

func (all LateCalls) add(n *dsl.Node, id string, rule operator.LateRule) {
	if all[n.Name] == nil {
		all[n.Name] = operator.LateCalls{}
	}
	if all[n.Name][id] != operator.Accepted {
		all[n.Name][id] = rule
	}
}

// HasCalls reports whether an operator keeps its state by call.
func HasCalls(n *dsl.Node) bool { return operator.CallStateOf(n.Op) != nil }

// MayHaveLateCalls reports whether the types of an operator's columns can depend on when they were added.
func MayHaveLateCalls(n *dsl.Node) bool { return HasCalls(n) || len(callsOf(n)) > 0 }

func callsOf(n *dsl.Node) []operator.Call {
	if state := operator.CallStateOf(n.Op); state != nil {
		return state.Calls()
	}
	if !plan.FiltersByClock(n) {
		return nil
	}
	if filter, ok := plan.As[operator.ClockFilter](n); ok {
		return filter.Calls()
	}
	return nil
}

// KnownLateCalls returns the late calls that the last epoch has recorded, and the late calls that the graph was planned
// with. settled is false if the policy may add more; see AddLateCalls.
func KnownLateCalls(g *dsl.Graph, last *committed.Epoch, policy *StatePolicy) (all LateCalls, settled bool) {
	all = LateCalls{}
	edited, chosen := false, false
	for _, n := range g.Nodes {
		if !MayHaveLateCalls(n) {
			continue
		}
		recorded := last.Provenance.LateCalls(n)
		for id, rule := range recorded {
			if policy.AcceptGap && mayLiftMasks(g, last, n) {
				rule = operator.Accepted
			}
			all.add(n, id, rule)
		}
		for _, call := range callsOf(n) {
			if call.Late != "" {
				all.add(n, call.ID, call.Late)
				chosen = chosen || recorded[call.ID] == ""
			}
		}
		edited = edited || last.Fingerprints.LayoutChanged(n)
	}
	return all, chosen || !edited || len(policy.Rebuild) == 0
}

// mayLiftMasks reports whether --accept-gap may replace the nulls of an operator's late calls with partial values. It
// may not while several shards run, since they need the state layout that they had. Nor may it if another operator
// reads the table of windows, since that operator could not get the final windows again.
func mayLiftMasks(g *dsl.Graph, last *committed.Epoch, n *dsl.Node) bool {
	isReader := func(other *dsl.Node) bool {
		return plan.Keyed(other) && !other.Op.Regroups && slices.Contains(plan.Origins(other), n)
	}
	return !last.Layout.Distributed() && !(plan.IsWindowTable(n) && slices.ContainsFunc(g.Nodes, isReader))
}

// AddLateCalls returns known plus the calls that a run would add although some of their input is gone. The shard need
// not be open. again is set if their new types may change the calls of an aggregate downstream.
func AddLateCalls(ctx context.Context, s *shard.Shard, policy *StatePolicy, known LateCalls) (all LateCalls, again bool, err error) {
	p, err := previewPlanner(ctx, s, policy)
	if err != nil {
		return nil, false, err
	}
	found, err := p.planAll(ctx)
	if err != nil {
		return nil, false, err
	}
	all = LateCalls{}
	for name, late := range known {
		all[name] = maps.Clone(late)
	}
	for _, n := range p.addUnplanned(all, found) {
		again = again || slices.ContainsFunc(p.plan.KeyedFrom(n), func(behind *dsl.Node) bool { return behind != n && MayHaveLateCalls(behind) })
	}
	return all, again, nil
}

// addUnplanned adds the calls that the run makes late, and that the graph was not planned with. It returns their operators.
func (p *planner) addUnplanned(all LateCalls, found []OperatorState) (operators []*dsl.Node) {
	rule := operator.Masked
	if p.policy.AcceptGap {
		rule = operator.Accepted
	}
	for _, s := range found {
		if s.lacked != nil && all.addLateColumns(p.plan.Graph, s.node, s.lacked) {
			operators = append(operators, s.node)
		}
		if !s.converted || s.Refused {
			continue
		}
		for _, call := range s.conversion.unplanned() {
			all.add(s.node, call.ID, rule)
			operators = append(operators, s.node)
		}
	}
	return operators
}

// checkLateCalls fails if the graph lacks a late call that is recorded, or that the run would add.
func (p *planner) checkLateCalls(found []OperatorState) error {
	all, _ := KnownLateCalls(p.plan.Graph, p.last, &StatePolicy{})
	lacking := p.addUnplanned(all, found)
	for _, f := range p.plan.Stages {
		if slices.ContainsFunc(callsOf(f.Head), func(call operator.Call) bool { return call.Late == "" && all[f.Head.Name][call.ID] != "" }) {
			lacking = append(lacking, f.Head)
		}
	}
	if len(lacking) == 0 {
		return nil
	}
	problem := fmt.Sprintf("a column of operator %s must allow null, because it lacks input that is gone", lacking[0].Name)
	if _, err := p.plan.Graph.WithLateCalls(all); err != nil {
		return fmt.Errorf("%s; then the file has errors:\n%w", problem, err)
	}
	return fmt.Errorf("%s, which the log did not show when this worker started; start it again", problem)
}

// recordCalls makes the next epoch record the late calls that the graph was planned with.
func (p *planner) recordCalls() {
	for _, f := range p.plan.Stages {
		p.last.Provenance.SetCalls(f.Head, callsOf(f.Head))
		if p.policy.AcceptGap && slices.ContainsFunc(callsOf(f.Head), func(call operator.Call) bool { return call.Late == operator.Masked }) {
			p.logger.Warn(fmt.Sprintf("--accept-gap leaves the nulls in the new columns of %s: it works only after all workers were stopped, and unless another operator reads its early results", f.Head.Name))
		}
	}
	for _, sink := range p.plan.TableSinks() { // a loss ends when the sink no longer has its columns
		was := p.last.Provenance.Losses(sink)
		now := slices.DeleteFunc(slices.Clone(was), func(l committed.StateLoss) bool {
			return l.Columns != nil && !slices.ContainsFunc(l.Columns, func(name string) bool { return sink.Schema.Index(name) >= 0 })
		})
		if len(now) < len(was) {
			p.last.Provenance.SetLosses(sink, now)
		}
	}
}
