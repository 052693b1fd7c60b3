package plan

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// RedriveTopic returns the name of the topic that holds the dead letters to redrive. It exists only after a redrive.
func (p *Plan) RedriveTopic() string { return p.Graph.Name + topicname.ReplaysSuffix }

// WritesDeadLetters reports whether a node writes error rows to a topic, where they are dead letters.
func WritesDeadLetters(n *dsl.Node) bool {
	return n.Kind == dsl.Sink && n.Schema == dsl.ErrorSchema && n.Sink.Topic+n.Sink.TopicPrefix != ""
}

// HasDeadLetters reports whether any node writes dead letters.
func (p *Plan) HasDeadLetters() bool { return slices.ContainsFunc(p.Graph.Nodes, WritesDeadLetters) }

// SourceFragment returns the fragment that begins at a source.
func (p *Plan) SourceFragment(source *dsl.Node) *Fragment {
	return p.Sources[slices.IndexFunc(p.Sources, func(f *Fragment) bool { return f.Head == source })]
}

// TableKey returns the key columns of a source that is a table, and nil for a stream. The result is empty but not nil if
// no operator stores the table.
func (p *Plan) TableKey(source *dsl.Node) []string {
	for _, in := range p.Consumers[Port{source, MainPort}] {
		if Keyed(in.Node) && in.Node.Name == source.Name+".table" {
			return in.Node.Op.Key[0]
		}
	}
	if p.Tables[source] {
		return []string{}
	}
	return nil
}
