package pipelines

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// TableTopics returns the topics that a query of PIPELINE:NAME reads, if that is a table which a local pipeline
// writes to a topic, and otherwise nil. It goes by the pipeline's file, since others can write to its status topic.
func (s *Resource) TableTopics(source string) (topics []string) {
	pipeline, name, _ := strings.Cut(source, ":")
	local := s.locals.get(pipeline)
	if local == nil {
		return nil
	}
	feeds := func(e dsl.Edge) bool { return e.From != nil && e.From.Name == name }
	for _, n := range local.graph.Nodes {
		if writesTable(n) && (n.Name == name || slices.ContainsFunc(n.Inputs[0], feeds)) {
			topics = append(topics, n.Sink.Topic)
		}
	}
	if topics == nil {
		return nil
	}
	return append(topics, pipeline+topicname.StatusSuffix)
}

// Tables returns PIPELINE:SINK for each sink that has TableTopics.
func (s *Resource) Tables() (sinks []string) {
	for _, local := range s.locals.all() {
		for _, n := range local.graph.Nodes {
			if writesTable(n) {
				sinks = append(sinks, local.graph.Name+":"+n.Name)
			}
		}
	}
	return sinks
}

func writesTable(n *dsl.Node) bool { return n.Kind == dsl.Sink && n.Table != nil && n.Sink.Topic != "" }
