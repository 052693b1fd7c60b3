package engine

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/topicname"
	"github.com/millrace/millrace/log/client"
)

func (p *plan) splitsTopic() string { return p.graph.Name + topicname.SplitsSuffix }

func (p *plan) changelogTopic() string { return p.graph.Name + topicname.ChangelogSuffix }

// topicPermission holds the operations that a pipeline performs on one topic.
type topicPermission struct {
	topic      string
	operations client.Operations
	own        bool // an internal topic, which only the pipeline creates
}

// topicPermissions returns the topic permissions that the pipeline needs, in graph order.
func (p *plan) topicPermissions() []topicPermission {
	const both = client.ReadOperation | client.WriteOperation
	all := []topicPermission{{p.splitsTopic(), both, true}}
	if len(p.stages) > 0 {
		all = append(all, topicPermission{p.changelogTopic(), both, true})
	}
	for _, n := range p.graph.Nodes {
		op := client.WriteOperation
		if n.Kind == dsl.Source {
			op = client.ReadOperation
		}
		for _, topic := range topicsOf(n) {
			i := slices.IndexFunc(all, func(t topicPermission) bool { return t.topic == topic })
			if i < 0 {
				i = len(all)
				all = append(all, topicPermission{topic: topic})
			}
			all[i].operations |= op
		}
	}
	return all
}

func topicsOf(n *dsl.Node) []string {
	switch {
	case n.Kind == dsl.Source && connectors.LogTopic(n.Source) != "":
		return []string{connectors.LogTopic(n.Source)}
	case n.Kind == dsl.Sink && n.Sink.Topic != "":
		return []string{n.Sink.Topic}
	}
	return nil
}

func target(sink *dsl.Node) string { return cmp.Or(sink.Sink.Topic, sink.Sink.Target) }

// sharesTarget reports whether another sink writes to the target of this one.
func (p *plan) sharesTarget(sink *dsl.Node) bool {
	return target(sink) != "" && slices.ContainsFunc(p.graph.Nodes, func(n *dsl.Node) bool {
		return n.Kind == dsl.Sink && n != sink && n.Verb == sink.Verb && target(n) == target(sink)
	})
}
