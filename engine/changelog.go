package engine

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/log/client"
)

// changelogExtent is the part of the changelog that holds the state of an epoch.
type changelogExtent struct {
	ends []int64   // by partition
	at   time.Time // when no later epoch had committed yet
}

// changelogOffsets looks up an offset in each partition of the changelog.
func (j *job) changelogOffsets(ctx context.Context, at client.OffsetSpec) ([]int64, error) {
	found, err := j.client.ListOffsets(ctx, at, j.plan.changelogPartitions()...)
	offsets := make([]int64, j.settings.StatePartitions)
	for tp, offset := range found {
		offsets[tp.Partition] = offset
	}
	return offsets, err
}

// extendChangelog returns the extent of the open epoch, whose records must be flushed.
func (p *Pipeline) extendChangelog(now time.Time) changelogExtent {
	x := p.last.changelog
	x.ends, x.at = slices.Clone(x.ends), now
	tp := client.TopicPartition{Topic: p.plan.changelogTopic()}
	for i := range x.ends {
		tp.Partition = int32(i)
		x.ends[i] = max(x.ends[i], p.writer.Written(tp))
	}
	return x
}
