package engine

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/offsetmeta"
	"github.com/millrace/millrace/log/client"
)

// A restore from a changelog that has lost records would succeed, with wrong state. Compaction
// moves neither end of a partition, so every epoch records both, and a take-over compares them.

// changelogExtent is the part of the changelog that holds the state of an epoch.
type changelogExtent struct {
	// Starts are the log start offsets, by partition, when all state was last written; nil means 0.
	Starts []int64 `json:"starts,omitempty"`
	// Ends are the end offsets. An epoch record has those of the epoch before, since it is written
	// before its own are known; those are in its mark.
	Ends []int64 `json:"ends,omitempty"`
	// Renewed is the last epoch that replaced lost records. Older checkpoints may not match them.
	Renewed uint64 `json:"renewed,omitempty"`

	at time.Time // when no later epoch had committed yet
}

// start returns the log start offset that a partition had.
func (x *changelogExtent) start(partition int) int64 {
	if partition >= len(x.Starts) {
		return 0
	}
	return x.Starts[partition]
}

// writtenSince returns the ends of the partitions that have grown. They leave out the commit marker,
// which a reader of the group's offsets may not find yet.
func (x *changelogExtent) writtenSince(before changelogExtent) map[int]int64 {
	ends := map[int]int64{}
	for i, end := range x.Ends {
		if end > before.Ends[i] {
			ends[i] = end - 1
		}
	}
	return ends
}

// changelogExtent returns the extent of the last epoch, from its record and its mark.
func (s *survey) changelogExtent(mark string) changelogExtent {
	x := s.log.epoch.Changelog
	if epoch, _, _ := offsetmeta.Parse(mark); epoch != s.log.epoch.Epoch {
		return x
	}
	x.Ends = slices.Clone(x.Ends)
	for i, end := range offsetmeta.Ends(mark) {
		if i < len(x.Ends) {
			x.Ends[i] = max(x.Ends[i], end)
		}
	}
	return x
}

// changelogOffsets looks up an offset in each partition of the changelog.
func (l *pipelineLog) changelogOffsets(ctx context.Context, at client.OffsetSpec) ([]int64, error) {
	found, err := l.client.ListOffsets(ctx, at, changelogPartitions(l.plan)...)
	offsets := make([]int64, l.plan.Graph.Options.StatePartitions)
	for tp, offset := range found {
		offsets[tp.Partition] = offset
	}
	return offsets, err
}

// changelogLoss describes the records that the changelog has lost since the last epoch.
type changelogLoss struct {
	lost   []string // the missing ranges; empty if there are none
	starts []int64  // the present log start offsets
	// needs is the offset that each partition's checkpoint must have reached to hold all that is lost.
	needs []int64
	// covered is set if this worker's checkpoints do, so that it can write the state again.
	covered bool
}

func (l *changelogLoss) Error() string {
	return "the changelog has lost records (" + firstOf(l.lost) + ")"
}

// findChangelogLoss compares the changelog's partitions with the extent that an epoch had.
func (l *pipelineLog) findChangelogLoss(ctx context.Context, had changelogExtent, all []client.TopicPartition, starts map[client.TopicPartition]int64) (changelogLoss, error) {
	var loss changelogLoss
	ends, err := l.client.ListOffsets(ctx, client.HighWatermark, all...)
	if err != nil {
		return loss, err
	}
	for i, tp := range all {
		var need int64
		if starts[tp] > had.start(i) {
			need, loss.lost = starts[tp], append(loss.lost, offsetRange(tp, had.start(i), starts[tp]))
		}
		if i < len(had.Ends) && ends[tp] < had.Ends[i] {
			need, loss.lost = math.MaxInt64, append(loss.lost, offsetRange(tp, ends[tp], had.Ends[i]))
		}
		loss.starts, loss.needs = append(loss.starts, starts[tp]), append(loss.needs, need)
	}
	return loss, nil
}

// offsetRange describes the offsets [from, until) of a partition.
func offsetRange(tp client.TopicPartition, from, until int64) string {
	return fmt.Sprintf("offsets %d to %d of %s", from, until-1, tp)
}

// acceptChangelog makes the next epoch record the changelog as it is now.
func (c *committedEpoch) acceptChangelog(loss *changelogLoss) {
	c.changelog.Starts, c.changelog.Renewed, c.renamed = loss.starts, c.number.Load()+1, true
}

func changelogPartitions(p *plan.Plan) []client.TopicPartition {
	return partitionsOf(p.ChangelogTopic(), p.Graph.Options.StatePartitions)
}

// changelogID returns the changelog's topic ID.
func (l *pipelineLog) changelogID(ctx context.Context) ([16]byte, error) {
	t, err := l.client.DescribeTopic(ctx, l.plan.ChangelogTopic())
	if err != nil {
		return [16]byte{}, err
	}
	return t.ID, nil
}

// watchChangelog returns a *changelogLoss if the changelog's oldest records were deleted while the
// pipeline runs, when its state is still in memory. A failed look-up is left to the next call.
func (l *pipelineLog) watchChangelog(ctx context.Context, last *committedEpoch) error {
	if len(l.plan.Stages) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookUpTimeout)
	defer cancel()
	all := changelogPartitions(l.plan)
	starts, err := l.client.ListOffsets(ctx, client.Earliest, all...)
	if err != nil {
		return nil
	}
	loss, err := l.findChangelogLoss(ctx, changelogExtent{Starts: last.changelog.Starts}, all, starts)
	if err != nil || len(loss.lost) == 0 {
		return nil
	}
	return &loss
}
