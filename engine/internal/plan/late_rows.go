package plan

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// LateTopic returns the name of the topic that keeps the late rows which no sink reads.
func (p *Plan) LateTopic() string { return p.Graph.Name + topicname.LateSuffix }

// ReadsLate reports whether a node reads the late rows of an operator's input.
func (p *Plan) ReadsLate(n *dsl.Node, input int) bool {
	return slices.ContainsFunc(n.LatePorts[input], func(port string) bool { return len(p.Consumers[Port{n, port}]) > 0 })
}

// KeepsLate reports whether a node can write late rows to the LateTopic.
func KeepsLate(n *dsl.Node) bool { return Keyed(n) && n.Op.Timing != nil && n.OnLate == dsl.KeepLate }

// HasLateTopic reports whether a run can write late rows to the LateTopic.
func (p *Plan) HasLateTopic() bool {
	for _, n := range p.Graph.Nodes {
		for input := range n.LatePorts {
			if KeepsLate(n) && n.LatePorts[input] != nil && !p.ReadsLate(n, input) {
				return !p.TemporaryLog && !p.Temporary
			}
		}
	}
	return false
}

// SinksBehind returns the names of the sinks whose rows depend on an operator's results. For a backfill, they
// are those of its pipeline.
func (p *Plan) SinksBehind(operator string) (names []string) {
	behind := map[*dsl.Node]bool{}
	for _, n := range cmp.Or(p.Pipeline, p).Graph.Nodes {
		if n.Kind == dsl.Operator && n.Name == operator || slices.ContainsFunc(slices.Concat(n.Inputs...), func(e dsl.Edge) bool { return behind[e.From] && !CarriesRejected(e) }) {
			behind[n] = true
		}
		if behind[n] && n.Kind == dsl.Sink {
			names = append(names, n.Name)
		}
	}
	return names
}

// SourcesWithoutBound returns those UndecidedSources of a fragment's head that do not state how far their rows can be
// out of order.
func (p *Plan) SourcesWithoutBound(head *dsl.Node) []*dsl.Node {
	undecided := p.UndecidedSources(head)
	return slices.DeleteFunc(slices.Clone(p.Graph.Nodes), func(n *dsl.Node) bool {
		return !undecided[n] || n.EventTime.Stated || n.EventTime.Arrival
	})
}
