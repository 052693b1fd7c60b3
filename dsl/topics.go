package dsl

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// This file checks which topics the sources select.

// checkSingleSource rejects a second source for a topic: the pipeline's group has one offset per partition.
func (r *reader) checkSingleSource(d *draft) {
	topics := connector.LogTopics(d.Source)
	if topics == "" {
		return
	}
	i := slices.IndexFunc(r.readers, func(other *draft) bool { return topics.Overlaps(connector.LogTopics(other.Source)) })
	if i < 0 {
		r.readers = append(r.readers, d)
		return
	}
	first := r.readers[i]
	if others := connector.LogTopics(first.Source); topics.IsSeveral() || others.IsSeveral() {
		r.errorf(d.verbPos, "topic-twice", "%s (%s) and %s (%s) can read the same topic", d.Name, topics, first.Name, others).Hint =
			`leave the topics of one source out of the other, as in topic: ["usage-*", "!usage-eu-*"]`
		return
	}
	r.errorf(d.verbPos, "topic-twice", "%s reads the topic %s, which %s already reads", d.Name, topics, first.Name).Hint =
		"declare it once; several components can read `from: " + first.Name + "`"
}

// checkStampedTopics rejects a column with the time of arrival in a source of several topics. The record of those times
// must outlast the retention of the source's topics, which is unknown for topics that are yet to come.
func (r *reader) checkStampedTopics(d *draft) {
	if t := d.EventTime; t.Arrival && t.Column != "" && connector.LogTopics(d.Source).IsSeveral() {
		r.errorf(d.verbPos, "several-topics", "%s reads several topics, so it cannot keep times of arrival in the column %s", d.Name, t.Column).Hint =
			"take the records' timestamps instead: write record: {" + t.Column + ": time} and event_time: {field: " + t.Column + "}"
	}
}

// WrittenTopics returns the topic that a sink writes, the pattern of the topics that its rows choose, or "".
func (n *Node) WrittenTopics() string {
	switch {
	case n.Kind != Sink || n.Sink == nil:
		return ""
	case n.Sink.TopicPrefix != "":
		return topicname.Family(n.Sink.TopicPrefix)
	}
	return n.Sink.Topic
}

// excludeOwnTopics keeps the sources' patterns from selecting what the pipeline writes.
func (r *reader) excludeOwnTopics() {
	var written []string
	for _, d := range r.drafts {
		if topics := d.WrittenTopics(); topics != "" {
			written = append(written, topics)
		}
	}
	for _, d := range r.readers {
		all := connector.LogTopics(d.Source)
		others := all
		for _, topics := range written {
			others = others.Without(topics)
		}
		if others != all {
			d.selectTopics(others)
		}
	}
}

// excludeIgnoredTopics is excludeOwnTopics for the result of ParseUpTo, which lacks the file's sinks.
func excludeIgnoredTopics(part *Graph, parseWhole func() (*Graph, error)) error {
	for _, n := range part.Nodes {
		if n.Kind != Source || !connector.LogTopics(n.Source).HasPatterns() {
			continue
		}
		whole, err := parseWhole()
		if err != nil {
			return fmt.Errorf("the pattern of source %s leaves out the topics of the sinks, so the whole file must be valid: %w", n.Name, err)
		}
		if i := slices.IndexFunc(whole.Nodes, func(other *Node) bool { return other.Kind == Source && other.Name == n.Name }); i >= 0 {
			n.selectTopics(connector.LogTopics(whole.Nodes[i].Source))
		}
	}
	return nil
}

func (n *Node) selectTopics(topics topicname.Selection) {
	n.Source.Origin = selectedTopics(topics)
}

// selectedTopics is the connector.LogOrigin of a selection.
type selectedTopics topicname.Selection

// Topic implements connector.LogOrigin.
func (o selectedTopics) Topic() string { return string(o) }
