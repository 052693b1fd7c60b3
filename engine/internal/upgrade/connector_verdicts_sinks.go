package upgrade

import (
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
)

// planStaleSinks adds to refreshes a plan for each sink that has a verdict, unless a refresh already clears that
// verdict.
func (p *planner) planStaleSinks(refreshes []OperatorState) []OperatorState {
	for _, n := range p.staleNodes() {
		if n.Kind != dsl.Sink || slices.ContainsFunc(refreshes, func(s OperatorState) bool { return s.connector == n }) {
			continue
		}
		s := p.staleState(n)
		if p.policy.drops(s.Operator) {
			s.Fate = StateLost
			s.Refused = false
			s.Remedy = ""
			s.warn = true
			s.Reason += "; it continues with the target as it is"
		} else if p.remedyRequested(n) {
			s.Remedy = "its table cannot be computed again; to continue with the target as it is, run with --drop-state " + n.Name
		}
		refreshes = append(refreshes, s)
	}
	return refreshes
}

// restartSink makes the next epoch clear the verdict on a sink. A broken sink gets a new UID, which its target does not
// know. rewritten is set if all rows are written again, so that the rows waiting in the outbox are not needed.
//
// A doubtful sink keeps its UID, by which the target still recognizes the deliveries of a replaced worker.
func (p *planner) restartSink(n *dsl.Node, rewritten bool) {
	p.last.Verdicts.SetOutside(n, connectors.Verdict{})
	if p.verdicts[n].Broken {
		p.RestartOutbox(p.last.Names.Of(n), !rewritten)
	}
}
