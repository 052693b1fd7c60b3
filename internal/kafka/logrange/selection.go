package logrange

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// MissingTopic is the error of a topic that is selected by its name, and does not exist.
type MissingTopic string

func (e MissingTopic) Error() string {
	return fmt.Sprintf("topic %s does not exist: create it with `millrace topic create %[1]s`, or write to it first", string(e))
}

// DescribeTopics returns those of the selected topics that has accepts, in order of name. It makes one request, and can
// return a MissingTopic.
func DescribeTopics(ctx context.Context, c *client.Client, selected topicname.Selection, has func(topic string) bool) ([]*client.Topic, error) {
	names := selected.Names()
	asked := names
	if selected.HasPatterns() {
		asked = nil
	}
	topics, err := c.SelectTopics(ctx, asked, has)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !slices.ContainsFunc(topics, func(t *client.Topic) bool { return t.Name == name }) {
			return nil, MissingTopic(name)
		}
	}
	return topics, nil
}

// OfSplit is topicname.Selection.PartitionOf as one value.
func OfSplit(topics topicname.Selection, split string, number int32) (tp client.TopicPartition) {
	tp.Topic, tp.Partition = topics.PartitionOf(split, number)
	return tp
}
