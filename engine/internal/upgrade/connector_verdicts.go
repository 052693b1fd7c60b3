package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/outbox"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/internal/kafka/client"
)

// A source or sink compares its external system with what the pipeline has recorded of it. If they differ, the result
// is a connectors.Verdict, and the node is stale: either doubtful, which only warns, or broken, which stops the
// pipeline until the user gives a flag.

// verifyTimeout is how long a server that does not answer delays a take-over. The connector verifies again
// once it has connected.
const verifyTimeout = 10 * time.Second

// verify sets p.verdicts from the recorded verdicts and from the external systems, which it asks concurrently.
func (p *planner) verify(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	nodes := p.plan.Graph.Nodes
	found, errs := make([]connectors.Verdict, len(nodes)), make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		if p.isVerifiable(n) && n.Kind == dsl.Source {
			asking.Go(func() { found[i], errs[i] = p.verifySource(ctx, n) })
		} else if p.isVerifiable(n) && n.Sink.Outbox.Verify != nil {
			asking.Go(func() { found[i], errs[i] = p.verifySink(ctx, n) })
		}
	}
	asking.Wait()
	p.verdicts = map[*dsl.Node]connectors.Verdict{}
	for i, n := range nodes {
		if errs[i] != nil {
			p.unverified = append(p.unverified, p.plan.Graph.Hide(fmt.Sprintf("%s %s: could not verify the other side: %v", n.Kind, n.Name, errs[i])))
		}
		if v := worse(p.last.Verdicts.Outside(n), found[i]); v.Reason != "" && p.isVerifiable(n) {
			v.Reason = p.plan.Graph.Hide(v.Reason)
			p.verdicts[n] = v
		}
	}
	p.dismissed = map[*dsl.Node]string{}
	for i, n := range nodes {
		if p.dismisses(n) {
			p.dismissed[n] = found[i].Reason
		}
	}
}

// isVerifiable reports whether a node can have a verdict. A sink with a new target has none.
func (p *planner) isVerifiable(n *dsl.Node) bool {
	if n.Kind == dsl.Sink && n.Sink.Outbox != nil {
		return p.Recorded.Epoch.Outboxes[p.last.Names.Of(n)].Shape.Target == committed.ShapeOf(n).Target
	}
	return n.Kind == dsl.Source && n.Source.Continuity != nil
}

func (p *planner) verifySource(ctx context.Context, n *dsl.Node) (all connectors.Verdict, _ error) {
	for _, position := range p.last.Positions.Of(n.Name) {
		if position == nil {
			continue
		}
		v, err := n.Source.Continuity.Verify(ctx, p.connector(n), position)
		if err != nil {
			return all, err
		}
		all = worse(all, v)
	}
	return all, nil
}

func (p *planner) verifySink(ctx context.Context, n *dsl.Node) (all connectors.Verdict, _ error) {
	as := p.last.Names.Of(n)
	box := p.Recorded.Epoch.Outboxes[as]
	for i, at := range box.Partitions {
		d, err := outbox.Delivered(ctx, p.client, client.TopicPartition{Topic: p.plan.OutboxTopic(as), Partition: int32(i)}, &box, at)
		if err != nil {
			return all, err
		}
		if box.Shape != committed.ShapeOf(n) || p.OutboxLosses[as] != "" { // a new outbox cannot send these rows again
			d.Held = d.To
		}
		found, err := n.Sink.Outbox.Verify(ctx, p.connector(n), d)
		if err != nil {
			return all, err
		}
		all = worse(all, found.Verdict)
	}
	return all, nil
}

// worse returns the verdict that needs the larger remedy, or a if they are equally bad.
func worse(a, b connectors.Verdict) connectors.Verdict {
	rank := func(v connectors.Verdict) int {
		switch {
		case v.Reason == "":
			return 0
		case !v.Broken:
			return 1
		case v.Reversible:
			return 2
		}
		return 3
	}
	if rank(b) > rank(a) {
		a, b = b, a
	}
	a.Shared = cmp.Or(a.Shared, b.Shared)
	return a
}

// isNewlyBroken reports whether a node is irreversibly broken, and no commit records that yet.
func (p *planner) isNewlyBroken(n *dsl.Node) bool {
	v := p.verdicts[n]
	return v.Broken && !v.Reversible && !p.last.Verdicts.Outside(n).Broken
}

// verifyPreview is verify for a planner beside which a worker may be running. The external system can then be ahead of
// the epoch that the planner has read. So a new broken verdict counts only if no epoch was committed meanwhile.
// Otherwise the running worker verifies.
func (p *planner) verifyPreview(ctx context.Context) error {
	p.verify(ctx)
	if !slices.ContainsFunc(p.plan.Graph.Nodes, p.isNewlyBroken) {
		return nil
	}
	now, err := p.topics.RecoveryScan(ctx, ResumePolicyOf(p.policy))
	if err != nil || now.Recorded.Epoch.Epoch == p.Recorded.Epoch.Epoch {
		return err
	}
	maps.DeleteFunc(p.verdicts, func(n *dsl.Node, _ connectors.Verdict) bool { return p.isNewlyBroken(n) })
	return nil
}

// commitBroken verifies for a shard that has been fenced, and commits what is newly broken.
func (p *planner) commitBroken(ctx context.Context, s *shard.Shard) error {
	p.verify(ctx)
	broken := maps.Clone(p.verdicts)
	maps.DeleteFunc(broken, func(n *dsl.Node, _ connectors.Verdict) bool { return !p.isNewlyBroken(n) })
	return s.CommitVerdicts(ctx, broken)
}

// staleNodes returns the sources and sinks that have a verdict, in the graph's order.
func (p *planner) staleNodes() []*dsl.Node {
	return slices.DeleteFunc(slices.Clone(p.plan.Graph.Nodes), func(n *dsl.Node) bool { return p.verdicts[n].Reason == "" })
}

// remedyRequested reports whether the policy says what to do about a stale source or sink.
func (p *planner) remedyRequested(n *dsl.Node) bool {
	switch {
	case n.Kind == dsl.Sink:
		return p.policy.drops(n.Name) || n.Table != nil && p.policy.rebuilds(n.Name)
	case !plan.ReadsAgain(n):
		return p.policy.AcceptGap
	}
	shared := p.verdicts[n].Shared
	return slices.ContainsFunc(p.staleNodes(), func(named *dsl.Node) bool {
		return (named == n || shared != "" && p.verdicts[named].Shared == shared) && p.policy.rebuilds(named.Name+".table")
	})
}

// dismisses reports whether --accept-gap clears the doubtful verdict on a table source, which then keeps its rows and
// its position.
func (p *planner) dismisses(n *dsl.Node) bool {
	v := p.verdicts[n]
	return p.policy.AcceptGap && v.Reason != "" && !v.Broken && n.Kind == dsl.Source && plan.ReadsAgain(n) && !p.remedyRequested(n)
}

// needsAction reports whether a verdict keeps the pipeline from simply continuing.
func (p *planner) needsAction(n *dsl.Node) bool {
	return n.Kind == dsl.Operator && p.last.Verdicts.Outside(n).Broken || p.verdicts[n].Broken || p.verdicts[n].Reason != "" && p.remedyRequested(n) || p.dismisses(n)
}

// postponeVerdicts sets the verdicts aside while no state can change, because other shards are running or an operator
// has steps left. It returns the nodes whose verdicts need the shard to reach a cut.
func (p *planner) postponeVerdicts(distributed bool) (suspended []*dsl.Node) {
	last := &p.Recorded.Epoch
	if !distributed && len(last.Unfinished) == 0 {
		return nil
	}
	reviewed := distributed && last.Lockstep == nil // the layout has only just begun
	suspended = slices.DeleteFunc(p.staleNodes(), func(n *dsl.Node) bool { return !p.needsAction(n) || reviewed && !p.verdicts[n].Broken })
	if len(suspended) > 0 {
		p.verdicts = nil
	}
	return suspended
}

// staleState returns the plan for a stale source or sink about which nothing is done.
func (p *planner) staleState(n *dsl.Node) OperatorState {
	v := p.verdicts[n]
	s := OperatorState{Operator: n.Name, Source: n.Kind == dsl.Source, Sink: n.Kind == dsl.Sink, Fate: StateDoubtful,
		Reason: v.Reason, Remedy: shard.Remedy(p.plan, n, p.connector(n), v, p.verdicts), connector: n}
	if v.Broken {
		s.Fate, s.Refused = StateBroken, true
	}
	return s
}

// recordVerdicts makes the next epoch record the doubtful verdicts that stay, and warns about them. It clears the
// verdicts on the sinks that the plan deals with. The verdict on a source stays until the source's new position is
// committed.
func (p *planner) recordVerdicts(found []OperatorState) {
	for _, n := range p.plan.Outboxes() {
		if !p.isVerifiable(n) {
			p.last.Verdicts.SetOutside(n, connectors.Verdict{})
		}
	}
	for _, n := range p.staleNodes() {
		s := p.staleState(n)
		if i := slices.IndexFunc(found, func(s OperatorState) bool { return s.connector == n }); i >= 0 {
			s = found[i]
		}
		if s.Fate == StateDoubtful {
			p.logger.Warn(fmt.Sprintf("%s %s: %s", n.Kind, n.Name, s.Why()))
			if p.dismisses(n) {
				p.last.Verdicts.SetOutside(n, connectors.Verdict{})
			} else if !p.verdicts[n].Reversible {
				p.last.Verdicts.SetOutside(n, p.verdicts[n])
			}
		} else if s.Sink {
			p.restartSink(n, s.refresh != nil && listsRows(n))
		}
	}
}
