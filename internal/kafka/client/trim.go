package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// trimTimeoutMs is how long a leader may wait for its followers to delete the records too.
const trimTimeoutMs = 15_000

// DeleteRecords deletes a partition's records before an offset, which must not exceed the high
// watermark. It retries like ListOffsets, and needs DeleteOperation.
func (c *Client) DeleteRecords(ctx context.Context, tp TopicPartition, before int64) error {
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis = trimTimeoutMs
	req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: tp.Partition, Offset: before}}}}
	err := c.perLeader(ctx, []TopicPartition{tp}, func(leader int32, _ []located) ([]TopicPartition, error) {
		resp, err := req.RequestWith(ctx, c.cluster.Broker(leader))
		if err != nil {
			return nil, err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if retriable(p.ErrorCode) {
					return []TopicPartition{tp}, nil
				} else if p.ErrorCode != 0 {
					return nil, fatalError{brokerError(p.ErrorCode, nil, "%s", tp)}
				}
			}
		}
		return nil, nil
	})
	if err != nil {
		return fmt.Errorf("delete records: %w", err)
	}
	return nil
}

// Trim is DeleteRecords for records that only take space. A client without the right to delete them leaves them to the
// topic's retention, and fails only if the topic has none.
func (c *Client) Trim(ctx context.Context, tp TopicPartition, before int64) error {
	err := c.DeleteRecords(ctx, tp, before)
	if errors.Is(err, ErrNotAuthorized) && c.TopicExpires(ctx, tp.Topic) {
		return nil
	}
	return err
}
