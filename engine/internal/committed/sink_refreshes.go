package committed

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/query/outputs"
)

// A refresh writes all rows of a table to its sink again. Epochs record where the last refresh began in each topic, so
// that a later run can tell whether the topic still holds the whole table.

// findTrimmedTargets returns the topics of tables that have deleted records written since their last refresh began. For a
// topic without a refresh, any deleted record counts. Such a topic can lack the rows that have not changed since.
func (l *Log) findTrimmedTargets(ctx context.Context, refreshes outputs.Refreshes) (map[string]bool, error) {
	trimmed := map[string]bool{}
	for _, n := range l.plan.TableSinks() {
		topic := n.Sink.Topic
		if topic == "" {
			continue
		}
		start, err := outputs.MarkStart(ctx, l.client, topic)
		if err != nil {
			return nil, fmt.Errorf("find the start of topic %s: %w", topic, err)
		}
		if start == nil {
			continue
		}
		began := refreshes[topic]
		if began.TopicID != start.TopicID {
			began = outputs.Mark{TopicID: start.TopicID}
		}
		trimmed[topic] = !began.Reaches(*start)
	}
	return trimmed, nil
}

// Trimmed reports whether the topic of a table's sink has deleted records that may be the last of their keys.
func (s *RecoveryScan) Trimmed(sink *dsl.Node) bool { return s.trimmedTargets[sink.Sink.Topic] }

// MarkEnd returns a mark at the end of a sink's topic, or nil if the sink has no topic.
func (l *Log) MarkEnd(ctx context.Context, sink *dsl.Node) (*outputs.Mark, error) {
	if sink.Sink.Topic == "" {
		return nil, nil
	}
	return outputs.MarkEnd(ctx, l.client, sink.Sink.Topic)
}

// Refreshed makes the next epoch record that a sink's topic has all rows of its table after a mark.
func (sr *SinkRecords) Refreshed(sink *dsl.Node, began outputs.Mark) {
	sr.Refreshes = merged(sr.Refreshes, outputs.Refreshes{sink.Sink.Topic: began})
}
