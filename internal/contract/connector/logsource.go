package connector

import "github.com/millrace/millrace/connectors"

// LogOrigin is the SourcePlan.Origin of a source that reads a topic of the pipeline's own log.
// Package topic implements it. The engine creates the topic, checks its ACLs, and commits the
// source's positions as offsets of the pipeline's consumer group. In return:
//
//   - Split.Partition is the partition and Split.Incarnation the topic ID, if topics have IDs;
//   - a position is the next offset, as 8 big-endian bytes.
//
// Only package topic reads several topics in one source. Its Topic is then the names and patterns, with commas between
// them. Split.ID is "topic/partition" as always, and Split.Partition is a number that is unique within the source.
type LogOrigin interface {
	Topic() string
}

// LogTopic returns the Topic of a source with a LogOrigin, and "" for any other source.
func LogTopic(p *connectors.SourcePlan) string {
	if o, ok := p.Origin.(LogOrigin); ok {
		return o.Topic()
	}
	return ""
}
