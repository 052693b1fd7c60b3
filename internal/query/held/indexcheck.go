package held

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

var errOtherLog = errors.New("the index describes another log")

// checkLog returns errOtherLog if the topic's log is not the log that a stored index describes. After the brokers' files
// were replaced by an older copy, leader epochs repeat, so it compares the newest row of each partition with its record.
func (x *index) checkLog(ctx context.Context, cluster client.Cluster, name string) error {
	c := client.New(cluster, client.Options{})
	starts, ends, err := logrange.Bounds(ctx, c, client.HighWatermark, logrange.Partitions(name, len(x.partitions))...)
	if err != nil {
		return err
	}
	for i, p := range x.partitions {
		tp := client.TopicPartition{Topic: name, Partition: int32(i)}
		if len(p.blocks) > 0 && p.blocks[len(p.blocks)-1].Until > ends[tp] {
			return errOtherLog
		}
		if b := p.lastWithRows(); b != nil && b.NewestOffset >= starts[tp] {
			if err := checkNewestRow(ctx, cluster, tp, b); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *indexPartition) lastWithRows() *block {
	for i, b := range slices.Backward(p.blocks) {
		if b.Times.Low <= b.Times.High {
			return &p.blocks[i]
		}
	}
	return nil
}

// checkNewestRow accepts a record with the block's timestamp, or a gap that compaction has left in its place.
func checkNewestRow(ctx context.Context, cluster client.Cluster, tp client.TopicPartition, b *block) error {
	watched := &gapWatch{Cluster: cluster}
	reader := logrange.Reader{Client: client.New(watched, client.Options{}), Options: client.FetcherOptions{PartitionMaxBytes: 1}}
	found := false
	err := reader.ReadPartition(ctx, tp, b.NewestOffset, b.NewestOffset+1, func(r *client.Records) error {
		found = true
		if r.Timestamp >= 0 && r.Timestamp*1000 != b.NewestWritten {
			return errOtherLog
		}
		return nil
	})
	if err == nil && !found && !watched.found.Load() {
		return errOtherLog
	}
	return err
}
