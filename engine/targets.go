package engine

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/topicname"
)

// splitsTopic returns the name of the topic that holds epochs and positions.
func (p *plan) splitsTopic() string { return p.graph.Name + topicname.SplitsSuffix }

// changelogTopic returns the name of the topic that holds the state.
func (p *plan) changelogTopic() string { return p.graph.Name + topicname.ChangelogSuffix }

// topicUse says how a pipeline uses one topic.
type topicUse struct {
	name          string
	reads, writes bool
	own           bool // an internal topic, which only the pipeline creates
	table         bool // the first node that names it reads or writes a table
}

// topics returns the internal topics, then those of the nodes in the graph's order.
func (p *plan) topics() []topicUse {
	all := []topicUse{{name: p.splitsTopic(), reads: true, writes: true, own: true}}
	if len(p.stages) > 0 {
		all = append(all, topicUse{name: p.changelogTopic(), reads: true, writes: true, own: true})
	}
	for _, n := range p.graph.Nodes {
		topic := topicOf(n)
		if topic == "" {
			continue
		}
		i := slices.IndexFunc(all, func(t topicUse) bool { return t.name == topic })
		if i < 0 {
			i, all = len(all), append(all, topicUse{name: topic, table: n.Table != nil})
		}
		all[i].reads, all[i].writes = all[i].reads || n.Kind == dsl.Source, all[i].writes || n.Kind == dsl.Sink
	}
	return all
}

func topicOf(n *dsl.Node) string {
	switch n.Kind {
	case dsl.Source:
		return connectors.LogTopic(n.Source)
	case dsl.Sink:
		return n.Sink.Topic
	}
	return ""
}

// target returns the topic or file that a sink writes to, or "" if that is unknown.
func target(sink *dsl.Node) string { return cmp.Or(sink.Sink.Topic, sink.Sink.Target) }

// sharesTarget reports whether another sink writes to the target of this one.
func (p *plan) sharesTarget(sink *dsl.Node) bool {
	return target(sink) != "" && slices.ContainsFunc(p.graph.Nodes, func(n *dsl.Node) bool {
		return n.Kind == dsl.Sink && n != sink && n.Verb == sink.Verb && target(n) == target(sink)
	})
}
