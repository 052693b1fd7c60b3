package overview

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// keep stores values as JSON under their keys, in a compacted topic that outlasts the pipeline which they describe.
func keep(ctx context.Context, c *client.Client, topic string, values map[string]any) error {
	if len(values) == 0 {
		return nil
	}
	if err := c.EnsureTopics(ctx, client.TopicSpec{Name: topic, Partitions: 1, Configs: map[string]string{"cleanup.policy": "compact"}}); err != nil {
		return err
	}
	p := c.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for key, value := range values {
		text, err := json.Marshal(value)
		if err != nil {
			return err
		}
		if err := p.Append(topic, 0, time.Now().UnixMilli(), []byte(key), text); err != nil {
			return err
		}
	}
	return p.Flush(ctx)
}

// kept returns the last value that keep has stored under each key. A missing topic has none.
func kept(ctx context.Context, c *client.Client, topic string) (map[string][]byte, error) {
	if _, err := c.DescribeTopic(ctx, topic); errors.Is(err, client.ErrUnknownTopic) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	starts, ends, err := logrange.Bounds(ctx, c, client.LastStable, client.TopicPartition{Topic: topic})
	if err != nil {
		return nil, err
	}
	values := map[string][]byte{}
	err = scan(ctx, c, starts, ends, func(_ client.TopicPartition, record *client.Records) error {
		values[string(record.Key)] = bytes.Clone(record.Value)
		return nil
	})
	return values, err
}
