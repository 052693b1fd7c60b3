package plan

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/topicname"
)

// ReplaysTopic returns the name of the topic that holds the dead letters to replay. It exists only after a replay.
func (p *Plan) ReplaysTopic() string { return p.Graph.Name + topicname.ReplaysSuffix }

// WritesLetters reports whether a node writes error rows to a topic, where they are dead letters.
func WritesLetters(n *dsl.Node) bool {
	return n.Kind == dsl.Sink && n.Schema == dsl.ErrorSchema && n.Sink.Topic+n.Sink.TopicPrefix != ""
}

// HasLetters reports whether any node writes dead letters.
func (p *Plan) HasLetters() bool { return slices.ContainsFunc(p.Graph.Nodes, WritesLetters) }

// SourceFragment returns the fragment that begins at a source.
func (p *Plan) SourceFragment(source *dsl.Node) *Fragment {
	return p.Sources[slices.IndexFunc(p.Sources, func(f *Fragment) bool { return f.Head == source })]
}

// TableKey returns the key columns of a source that is a table, and nil for a stream. They are empty if no
// operator keeps the table.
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
