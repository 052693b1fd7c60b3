package connector

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// LogTopics returns the topics that a source reads from the pipeline's log. It is the zero value for any other source.
func LogTopics(p *connectors.SourcePlan) topicname.Selection {
	return topicname.Selection(LogTopic(p))
}

// SelectingSource is a connectors.Source whose patterns match more topics than the pipeline may read, such as the topics
// of its own sinks.
type SelectingSource interface {
	// Select sets which topics Splits lists. It must not be called concurrently with Splits.
	Select(has func(topic string) bool)
}
