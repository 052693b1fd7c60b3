package plan

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// Outboxes returns the sinks that have an outbox.
func (p *Plan) Outboxes() []*dsl.Node {
	return slices.DeleteFunc(slices.Clone(p.Graph.Nodes), func(n *dsl.Node) bool { return n.Kind != dsl.Sink || n.Sink.Outbox == nil })
}

// OutboxTopic returns the topic of the sink with this stable name.
func (p *Plan) OutboxTopic(stableName string) string {
	return topicname.OfNode(p.Graph.Name, topicname.Outbox, stableName)
}

// Writers returns the number of partitions of a sink's outbox.
func Writers(sink *dsl.Node) int { return max(sink.Sink.Outbox.Writers, 1) }

// ErrorFragment returns the fragment that leads from a sink to the sinks that get its failed rows.
func (p *Plan) ErrorFragment(sink *dsl.Node) *Fragment {
	members := map[*dsl.Node]bool{}
	p.addErrorHandlers(sink, members)
	return p.fragmentOf(sink, members)
}
