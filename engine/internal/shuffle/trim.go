package shuffle

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

// trimTimeout keeps a call of Trim from lasting until the next call, which deletes the same records anyway.
const trimTimeout = 8 * time.Second

// Trim deletes what a shard has read. The position must have been committed.
func Trim(ctx context.Context, c *client.Client, topic string, shard int, read Offsets) (err error) {
	ctx, cancel := context.WithTimeout(ctx, trimTimeout)
	defer cancel()
	for parity, offset := range read {
		err = errors.Join(err, c.Trim(ctx, client.TopicPartition{Topic: topic, Partition: Partition(shard, uint64(parity))}, offset))
	}
	return err
}
