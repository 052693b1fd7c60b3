package committed

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/offsetmeta"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/client"
)

// A broker that returns from a cut network believes for some seconds that it still leads, and answers with old offsets.
const (
	staleLeaderFor  = 15 * time.Second
	staleLeaderPoll = 250 * time.Millisecond
)

// endsReaching returns the high watermarks of partitions of one topic. If one is below what least says for its
// index, it first gives a replaced leader the time to notice, so that no loss is reported on its word.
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

// committedEpoch returns the epoch that a partition of epoch records must hold, by the group's offset for it.
func (l *Log) committedEpoch(home client.Committed) uint64 {
	epoch, _, _ := offsetmeta.Parse(home.Metadata)
	if l.readOnly && epoch > 0 {
		epoch-- // its marker may not have reached the partition yet
	}
	return epoch
}

// readLastEpoch calls read, which returns the last epoch in a partition of epoch records. If the group's offset for the
// partition shows a later one, a replaced leader may have answered, and it reads again once the partition reaches that offset.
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
