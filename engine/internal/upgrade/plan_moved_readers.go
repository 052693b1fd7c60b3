package upgrade

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// whyMoved returns why an operator or sink cannot continue after an edit has moved it past an operator that holds rows
// back, or "".
func (p past) whyMoved(n *dsl.Node) string {
	holder := p.last.Fingerprints.MovedPast(n, &p.recorded.Epoch)
	switch {
	case holder == nil || !p.hadInput(holder):
		return ""
	case plan.DownstreamOf(p.plan.Graph, holder)[n]:
		return fmt.Sprintf("it now reads behind %s, so it would get the rows that %[1]s holds back a second time", holder.Name)
	}
	return fmt.Sprintf("it no longer reads behind %s, so it would miss the rows that %[1]s holds back", holder.Name)
}

// planMovedSinks returns the sinks of streams that were moved. Nothing can correct a stream's target, so the user must
// consent. A sink that has only moved along with an operator follows that operator's fate.
func (p *planner) planMovedSinks() (all []OperatorState) {
	for _, n := range p.plan.Graph.Nodes {
		if n.Kind != dsl.Sink || n.Table != nil {
			continue
		}
		why := p.past.whyMoved(n)
		follows := func(up *dsl.Node) bool { return plan.Keyed(up) && p.past.whyMoved(up) != "" }
		if why == "" || slices.ContainsFunc(plan.UpstreamOf(p.plan.Graph, []*dsl.Node{n}), follows) {
			continue
		}
		s := OperatorState{Operator: n.Name, Sink: true, Fate: StateKept, Reason: why, warn: true}
		if s.Refused = !p.policy.drops(n.Name); s.Refused {
			s.Remedy = fmt.Sprintf("go back to the previous version of the file, or accept that with --drop-state %s", n.Name)
		}
		all = append(all, s)
	}
	return all
}
