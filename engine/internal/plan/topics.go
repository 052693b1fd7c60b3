package plan

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// SplitsTopic returns the name of the topic that holds epochs and positions.
func (p *Plan) SplitsTopic() string { return p.Graph.Name + topicname.SplitsSuffix }

// ChangelogTopic returns the name of the topic that holds the state.
func (p *Plan) ChangelogTopic() string { return p.Graph.Name + topicname.ChangelogSuffix }

// ShardsTopic returns the name of the topic that holds the epochs of a distributed pipeline.
func (p *Plan) ShardsTopic() string { return p.Graph.Name + topicname.ShardsSuffix }

// ExchangeTopic returns the name of the topic that carries rows from shard to shard.
func (p *Plan) ExchangeTopic() string { return p.Graph.Name + topicname.ExchangeSuffix }

// StatusTopic returns the name of the topic that holds the workers' reports and the commands to them.
func (p *Plan) StatusTopic() string { return p.Graph.Name + topicname.StatusSuffix }

// ArrivalsTopic returns the name of the topic that holds the times at which records were read.
func (p *Plan) ArrivalsTopic() string { return p.Graph.Name + topicname.ArrivalsSuffix }

// RecordsArrivals reports whether the epochs record a source's times of arrival, so that a replay can repeat them. That
// requires a column that shows the time, and offsets that identify the rows. The table of a join is left out, since its
// watermark follows the stream.
func (p *Plan) RecordsArrivals(source *dsl.Node) bool {
	return AddsTimeColumn(source) && source.EventTime.Arrival && p.SourceTopics(source) != "" && !p.Tables[source] && !p.Temporary
}

// HasArrivalsTopic reports whether RecordsArrivals holds for any source.
func (p *Plan) HasArrivalsTopic() bool {
	return slices.ContainsFunc(p.Sources, func(f *Fragment) bool { return p.RecordsArrivals(f.Head) })
}

// Topic describes how a pipeline uses one topic.
type Topic struct {
	Name          string
	Reads, Writes bool
	Own           bool // an internal topic, which only the pipeline creates
	Trims         bool // the pipeline deletes the records that it no longer needs
	Table         bool // the first node that names it reads or writes a table
}

// Compacted describes an internal topic that the log compacts: splits, changelog, shards, status or redrives.
func Compacted(name string) Topic { return Topic{Name: name, Reads: true, Writes: true, Own: true} }

// Trimmed describes an internal topic that the pipeline trims: the exchange, an intake or an outbox.
func Trimmed(name string) Topic {
	return Topic{Name: name, Reads: true, Writes: true, Own: true, Trims: true}
}

// DistributedTopics returns the topics that only a pipeline of several shards uses.
func (p *Plan) DistributedTopics() []Topic {
	return []Topic{Compacted(p.ShardsTopic()), Trimmed(p.ExchangeTopic())}
}

// Topics returns the internal topics, and then the topics that the nodes name, in the graph's order.
func (p *Plan) Topics() []Topic {
	all := []Topic{Compacted(p.SplitsTopic())}
	if len(p.Stages) > 0 {
		all = append(all, Compacted(p.ChangelogTopic()))
	}
	if p.HasArrivalsTopic() {
		all = append(all, Topic{Name: p.ArrivalsTopic(), Reads: true, Writes: true, Own: true})
	}
	for _, n := range p.Graph.Nodes {
		if HasIntake(n) {
			all = append(all, Trimmed(p.IntakeOf(n)))
		}
		for _, topic := range namedBy(n) {
			i := slices.IndexFunc(all, func(t Topic) bool { return t.Name == topic })
			if i < 0 {
				i, all = len(all), append(all, Topic{Name: topic, Table: n.Table != nil})
			}
			all[i].Reads, all[i].Writes = all[i].Reads || n.Kind == dsl.Source, all[i].Writes || n.Kind == dsl.Sink
		}
	}
	return all
}

// NamedTopics returns the topics of a graph's sources and sinks.
func NamedTopics(g *dsl.Graph) (topics []string) {
	for _, n := range g.Nodes {
		topics = append(topics, namedBy(n)...)
	}
	return topics
}

// HasPatterns reports whether any source selects topics by a pattern.
func (p *Plan) HasPatterns() bool {
	return slices.ContainsFunc(p.Sources, func(f *Fragment) bool { return p.SourceTopics(f.Head).HasPatterns() })
}

// Matches reports whether a source selects a topic by a pattern only.
func (p *Plan) Matches(topic string) bool {
	return slices.ContainsFunc(p.Sources, func(f *Fragment) bool { return p.SourceTopics(f.Head).Matches(topic) })
}

// ForwardedTo returns the topics whose records some sink forwards to the given topic.
func (p *Plan) ForwardedTo(topic string) (sources []string) {
	for _, n := range p.Graph.Nodes {
		if n.Kind == dsl.Sink && n.Sink.Topic == topic {
			sources = append(sources, n.Forwards...)
		}
	}
	return sources
}

// KeepsKeys reports whether a sink gives rows the keys of their records, as far as those reach it.
func KeepsKeys(n *dsl.Node) bool {
	return n.Kind == dsl.Sink && n.Verb == "topic" && n.Key == nil && n.Table == nil && n.Forwards == nil
}

// GivesKeys reports whether the rows of a topic source reach a sink with KeepsKeys through stateless operators.
func GivesKeys(g *dsl.Graph, source *dsl.Node) bool {
	reached := map[*dsl.Node]bool{source: source.Kind == dsl.Source && source.Verb == "topic"}
	for _, n := range g.Nodes {
		if slices.ContainsFunc(slices.Concat(n.Inputs...), func(e dsl.Edge) bool { return reached[e.From] && e.Port != ErrorsPort }) {
			if KeepsKeys(n) {
				return true
			}
			reached[n] = !Keyed(n)
		}
	}
	return false
}

// NeedsStreamTopic reports whether a source would count every version of a row if its topic held a table, and has not
// asked for that. Records that are only forwarded count nowhere.
func (p *Plan) NeedsStreamTopic(source *dsl.Node) bool {
	changes, hasOption := source.Config.Values[connector.ChangesOption]
	if !hasOption || changes.Bool || connector.LogTopic(source.Source) == "" || p.IsTableSource(source) {
		return false
	}
	if source.Forwards == nil {
		return true
	}
	return slices.ContainsFunc(p.Graph.Nodes, func(n *dsl.Node) bool {
		return n.Forwards == nil && slices.ContainsFunc(slices.Concat(n.Inputs...), func(e dsl.Edge) bool {
			return e.From != nil && e.Port != ErrorsPort && slices.Contains(e.From.Forwards, connector.LogTopic(source.Source))
		})
	})
}

func namedBy(n *dsl.Node) []string {
	switch {
	case n.Kind == dsl.Source:
		return connector.LogTopics(n.Source).Names()
	case n.Kind == dsl.Sink && n.Sink.Topic != "":
		return []string{n.Sink.Topic}
	}
	return nil
}

// Target returns the topic or file that a sink writes to, or "" if that is unknown.
func Target(sink *dsl.Node) string { return cmp.Or(sink.Sink.Topic, sink.Sink.Target) }

// ListsOwnKeys reports whether the keys of a sink's target can be listed, and no other sink has written them.
func (p *Plan) ListsOwnKeys(sink *dsl.Node) bool {
	return (sink.Sink.Topic != "" || sink.Sink.Outbox != nil && sink.Sink.Outbox.Keys != nil) && !p.SharesTarget(sink)
}

// SharesTarget reports whether another sink writes to the target of the given sink.
func (p *Plan) SharesTarget(sink *dsl.Node) bool {
	return Target(sink) != "" && slices.ContainsFunc(p.Graph.Nodes, func(n *dsl.Node) bool {
		return n.Kind == dsl.Sink && n != sink && (n.Verb == sink.Verb && Target(n) == Target(sink) || topicname.InFamily(sink.Sink.Topic, n.Sink.TopicPrefix))
	})
}

// WritesTopic reports whether a node is a sink that can write a topic.
func WritesTopic(n *dsl.Node, topic string) bool {
	return n.Kind == dsl.Sink && (n.Sink.Topic == topic || topicname.InFamily(topic, n.Sink.TopicPrefix))
}
