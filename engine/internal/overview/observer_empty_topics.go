package overview

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// emptyGrace is how long a pipeline can run before its producers have started.
const emptyGrace = 30 * time.Second

// EmptyTopic is a topic that a source names, and that has never had a record. A run creates a missing topic, so its
// name may be misspelt.
type EmptyTopic struct{ Source, Topic string }

// emptyTopics returns the empty topics that the caller may describe, once the pipeline has run for emptyGrace. It
// asks only about topics in which the pipeline has read nothing.
func (f *facts) emptyTopics(ctx context.Context, c *client.Client, o Overview) (all []EmptyTopic, _ error) {
	if o.Status != monitor.StatusRunning || f.now.Sub(o.Since) < emptyGrace {
		return nil, nil
	}
	read := map[string]bool{}
	for tp, in := range f.inputs {
		read[tp.Topic] = read[tp.Topic] || in.offset > 0
	}
	leader, _ := f.leader()
	for _, named := range leader.Topics {
		if read[named.Topic] {
			continue
		}
		switch empty, err := neverWritten(ctx, c, named.Topic); {
		case errors.Is(err, client.ErrNotAuthorized), errors.Is(err, client.ErrUnknownTopic):
		case err != nil:
			return nil, err
		case empty:
			all = append(all, EmptyTopic(named))
		}
	}
	return all, nil
}

func neverWritten(ctx context.Context, c *client.Client, name string) (bool, error) {
	topic, err := c.DescribeTopic(ctx, name)
	if err != nil {
		return false, err
	}
	partitions := logrange.Partitions(name, len(topic.Partitions))
	ends, err := c.ListOffsets(ctx, client.HighWatermark, partitions...)
	return !slices.ContainsFunc(partitions, func(tp client.TopicPartition) bool { return ends[tp] > 0 }), err
}
