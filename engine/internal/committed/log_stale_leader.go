package committed

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/offsetmeta"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
)

// After a network partition, a broker believes for some seconds that it still leads, and answers with old offsets.
const (
	staleLeaderFor  = 15 * time.Second
	staleLeaderPoll = 250 * time.Millisecond
)

// endsReaching returns the high watermarks of partitions of one topic. least(i) is the lowest offset expected for all[i].
// If a replicated partition is below that offset, endsReaching polls for up to staleLeaderFor, so that the answer of a
// replaced leader is not reported as a loss of records.
func (l *Log) endsReaching(ctx context.Context, all []client.TopicPartition, least func(i int) int64) (map[client.TopicPartition]int64, error) {
	for began := time.Now(); ; {
		ends, err := l.client.ListOffsets(ctx, client.HighWatermark, all...)
		short := false
		for i, tp := range all {
			short = short || ends[tp] < least(i)
		}
		if err != nil || !short || time.Since(began) >= staleLeaderFor {
			return ends, err
		}
		t, err := l.client.DescribeTopic(ctx, all[0].Topic)
		if err != nil || !slices.ContainsFunc(t.Partitions, func(p client.Partition) bool { return len(p.Replicas) > 1 }) {
			return ends, err
		}
		if err := wait.For(ctx, staleLeaderPoll); err != nil {
			return nil, err
		}
	}
}

// committedEpoch returns the epoch that a partition of epoch records must hold at least, given the group's committed
// offset for that partition.
func (l *Log) committedEpoch(home client.Committed) uint64 {
	epoch, _, _ := offsetmeta.Parse(home.Metadata)
	if l.readOnly && epoch > 0 {
		epoch-- // the commit marker may not have reached the partition yet
	}
	return epoch
}

// readLastEpoch calls read, which returns the last epoch in a partition of epoch records. If the group's committed offset
// for the partition shows a later epoch, a replaced leader may have answered. readLastEpoch then waits for the partition
// to reach that offset, and calls read again.
func (l *Log) readLastEpoch(ctx context.Context, tp client.TopicPartition, home client.Committed, read func() (uint64, error)) error {
	if epoch, err := read(); err != nil || epoch >= l.committedEpoch(home) {
		return err
	}
	if _, err := l.endsReaching(ctx, []client.TopicPartition{tp}, func(int) int64 { return home.Offset }); err != nil {
		return err
	}
	_, err := read()
	return err
}
