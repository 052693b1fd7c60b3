package ask

import (
	"context"
	"errors"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/question"
)

// The name of a topicInput can also be a pattern or a list. The query then reads the partitions of all its topics.

func (t *topicInput) selection() topicname.Selection { return topicname.Selection(t.name) }

// number returns the key of a partition in the maps by int32.
func (t *topicInput) number(tp client.TopicPartition) int32 {
	return t.selection().SplitNumber(tp.Topic, tp.Partition)
}

// describe returns the input's topics, of which there is at least one.
func (t *topicInput) describe(ctx context.Context) ([]*client.Topic, error) {
	topics, err := logrange.DescribeTopics(ctx, t.client, t.selection(), t.selection().Has)
	missing, isMissing := errors.AsType[logrange.MissingTopic](err)
	switch {
	case isMissing && !t.selection().IsSeveral():
		return nil, client.ErrUnknownTopic
	case isMissing:
		return nil, question.Errorf(question.NotFound, "the topic %s does not exist; see millrace topic list", string(missing))
	case err == nil && len(topics) == 0:
		return nil, question.Errorf(question.NotFound, "no topic matches %s; see millrace topic list", t.name)
	}
	return topics, err
}

// presentBounds returns the first offsets and the committed ends that the input's topics have now.
func (t *topicInput) presentBounds(ctx context.Context) (starts, ends logrange.Offsets, err error) {
	topics, err := t.describe(ctx)
	if err != nil {
		return nil, nil, err
	}
	return logrange.Bounds(ctx, t.client, client.LastStable, logrange.PartitionsOf(topics)...)
}

// isCompacted reports whether the input's topic keeps only the last record of each key. Such a topic cannot be read with
// others, unless the query asks for all records.
func (p *Plan) isCompacted(ctx context.Context, topics []*client.Topic) (bool, error) {
	t := p.topic
	if !t.selection().IsSeveral() {
		return infer.Compacted(ctx, t.client, t.name)
	}
	if p.q.Records {
		return false, nil
	}
	var hidden error
	for _, topic := range topics {
		switch compacted, err := infer.Compacted(ctx, t.client, topic.Name); {
		case errors.Is(err, client.ErrNotAuthorized):
			hidden = err
		case err != nil:
			return false, err
		case compacted:
			return false, question.Invalid("source", "%s is compacted, and a table is read from one topic; leave it out with %s,!%[1]s, or add %[3]s to count every record",
				topic.Name, t.name, p.spell("records", ""))
		}
	}
	return false, hidden
}
