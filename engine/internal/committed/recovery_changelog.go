package committed

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/offsetmeta"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/wait"
)

// A restore from a changelog that has lost records would succeed, with wrong state. Compaction moves neither the start
// offset nor the end offset of a partition. So every epoch records both offsets, and a take-over compares them with the
// log.

// Extent is the part of the changelog that holds the state of an epoch.
type Extent struct {
	// Starts are the log start offsets, by partition, when all state was last written; nil means 0.
	Starts []int64 `json:"starts,omitempty"`
	// Ends are the end offsets, by partition. An epoch's record holds the ends of the previous epoch, because the record
	// is written before the epoch's own ends are known. Its own ends are in its commit ID.
	Ends []int64 `json:"ends,omitempty"`
	// Renewed is the last epoch that wrote state again after the changelog had lost records. Older checkpoints may not
	// match the new records.
	Renewed uint64 `json:"renewed,omitempty"`

	At time.Time // a time at which no later epoch had committed yet

	truncated map[int32]int64 // see truncation
}

// Start returns the log start offset that a partition had.
func (x *Extent) Start(partition int) int64 {
	if partition >= len(x.Starts) {
		return 0
	}
	return x.Starts[partition]
}

// writtenSince returns the end offsets of the partitions that have grown since an earlier extent. The offsets leave out
// the commit marker, which may not be in the partition yet when the group's offsets show the commit.
func (x *Extent) writtenSince(before Extent) map[int]int64 {
	ends := map[int]int64{}
	for i, end := range x.Ends {
		if end > before.Ends[i] {
			ends[i] = end - 1
		}
	}
	return ends
}

// extent returns the extent of an epoch, from its record and its commit ID.
func (r *Record) extent(commitID string) Extent {
	x := r.Changelog
	if epoch, _, _ := offsetmeta.Parse(commitID); epoch != r.Epoch {
		return x
	}
	x.Ends = slices.Clone(x.Ends)
	for i, end := range offsetmeta.Ends(commitID) {
		if i < len(x.Ends) {
			x.Ends[i] = max(x.Ends[i], end)
		}
	}
	return x
}

// ChangelogOffsets looks up an offset in each partition of the changelog.
func (l *Log) ChangelogOffsets(ctx context.Context, at client.OffsetSpec) ([]int64, error) {
	found, err := l.client.ListOffsets(ctx, at, changelogPartitions(l.plan)...)
	offsets := make([]int64, l.plan.Graph.Options.StatePartitions)
	for tp, offset := range found {
		offsets[tp.Partition] = offset
	}
	return offsets, err
}

// markerPoll is how often ChangelogEnds looks for the end of a transaction.
var markerPoll = wait.Backoff{First: 10 * time.Millisecond, Max: 200 * time.Millisecond}

// ChangelogEnds returns the end offset of each partition of the changelog. In the given partitions it waits until the
// open transaction has ended: a checkpoint's offsets include the marker of its commit, which may still be on its way.
func (l *Log) ChangelogEnds(ctx context.Context, partitions []int32) ([]int64, error) {
	ends, err := l.ChangelogOffsets(ctx, client.HighWatermark)
	for n := 0; err == nil && !l.atLeastOnce; n++ {
		var stable []int64
		if stable, err = l.ChangelogOffsets(ctx, client.LastStable); err != nil {
			break
		}
		if !slices.ContainsFunc(partitions, func(p int32) bool { return stable[p] < ends[p] }) {
			for _, p := range partitions {
				ends[p] = stable[p]
			}
			break
		}
		err = wait.For(ctx, markerPoll.Delay(n))
	}
	return ends, err
}

// ChangelogLoss describes the records that the changelog has lost since the last epoch.
type ChangelogLoss struct {
	Lost   []string // the missing ranges; empty if there are none
	starts []int64  // the present log start offsets
	// ends holds the remaining end offset of each partition that has lost its last records.
	ends map[int32]int64
	// Needs is the offset that each partition's checkpoint must have reached to hold all that is lost.
	Needs []int64
	// Covered is set if this worker's checkpoints have reached Needs, so that the worker can write the state again.
	Covered bool
}

func (l *ChangelogLoss) Error() string {
	return "the changelog has lost records (" + firstOf(l.Lost) + ")"
}

// Truncated reports whether a partition has lost its last records. No checkpoint covers such a loss.
func (l *ChangelogLoss) Truncated() bool { return len(l.ends) > 0 }

// truncation is the side record of a changelog that has lost its last records. Later records take the offsets of the
// lost ones, even if their transaction aborts. So this record is committed first, and applies until the next epoch.
type truncation struct {
	Epoch uint64          `json:"epoch"`
	Ends  map[int32]int64 `json:"ends"` // as in ChangelogLoss
}

const truncationKey = "truncation"

// WriteTruncation records the partitions in which a scan has found the changelog truncated. The caller must commit that
// before it writes to the changelog.
func (l *Log) WriteTruncation(w Writer, s *RecoveryScan) error {
	value := encodeSide(truncation{s.Recorded.Epoch.Epoch, s.Changelog.ends})
	return w.Append(l.plan.SplitsTopic(), 0, time.Now().UnixMilli(), []byte(sidePrefix+truncationKey), value)
}

// extent returns the extent of the last epoch, with the truncation that has been recorded since.
func (l *Recorded) extent(commitID string) Extent {
	x := l.Epoch.extent(commitID)
	if t := new(truncation); l.sideRecord(truncationKey, t) && t.Epoch == l.Epoch.Epoch {
		x.truncated = t.Ends
	}
	return x
}

// findChangelogLoss compares the changelog's partitions with the extent that an epoch had. In a take-over, a shard checks
// only its own state partitions.
func (l *Log) findChangelogLoss(ctx context.Context, of *layout.Layout, had Extent, all []client.TopicPartition, starts map[client.TopicPartition]int64) (ChangelogLoss, error) {
	loss := ChangelogLoss{ends: map[int32]int64{}}
	foreign := func(i int) bool {
		return !l.readOnly && of.Distributed() && i < len(of.State) && int(of.State[i]) != l.shard
	}
	ends, err := l.endsReaching(ctx, all, func(i int) int64 {
		if foreign(i) || i >= len(had.Ends) {
			return 0
		}
		return had.Ends[i]
	})
	if err != nil {
		return loss, err
	}
	for i, tp := range all {
		if foreign(i) {
			loss.starts, loss.Needs = append(loss.starts, had.Start(i)), append(loss.Needs, 0)
			continue
		}
		var need int64
		if starts[tp] > had.Start(i) {
			need, loss.Lost = starts[tp], append(loss.Lost, offsetRange(tp, had.Start(i), starts[tp]))
		}
		if end, wasTruncated := had.truncated[tp.Partition]; wasTruncated {
			ends[tp] = min(ends[tp], end)
		}
		if i < len(had.Ends) && ends[tp] < had.Ends[i] {
			need, loss.Lost = math.MaxInt64, append(loss.Lost, offsetRange(tp, ends[tp], had.Ends[i]))
			loss.ends[tp.Partition] = ends[tp]
		}
		loss.starts, loss.Needs = append(loss.starts, starts[tp]), append(loss.Needs, need)
	}
	return loss, nil
}

// offsetRange describes the offsets [from, until) of a partition.
func offsetRange(tp client.TopicPartition, from, until int64) string {
	return fmt.Sprintf("offsets %d to %d of %s", from, until-1, tp)
}

// AcceptChangelog makes the next epoch record the changelog as it is now.
func (c *Epoch) AcceptChangelog(loss *ChangelogLoss) {
	c.Changelog.Starts = loss.starts
	c.Changelog.Renewed = c.Number.Load() + 1
	c.mustCommit = true
}

func changelogPartitions(p *plan.Plan) []client.TopicPartition {
	return logrange.Partitions(p.ChangelogTopic(), p.Graph.Options.StatePartitions)
}

// ClusterID returns the ID of the log's cluster.
func (l *Log) ClusterID(ctx context.Context) (string, error) { return l.client.ClusterID(ctx) }

// ChangelogID returns the changelog's topic ID.
func (l *Log) ChangelogID(ctx context.Context) ([16]byte, error) {
	t, err := l.client.DescribeTopic(ctx, l.plan.ChangelogTopic())
	if err != nil {
		return [16]byte{}, err
	}
	return t.ID, nil
}

// WatchChangelog returns a *ChangelogLoss if the changelog's oldest records were deleted while the
// pipeline runs, when its state is still in memory. A failed look-up is left to the next call.
func (l *Log) WatchChangelog(ctx context.Context, last *Epoch) error {
	if len(l.plan.Stages) == 0 || l.plan.Temporary {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, LookUpTimeout)
	defer cancel()
	all := changelogPartitions(l.plan)
	starts, err := l.client.ListOffsets(ctx, client.Earliest, all...)
	if err != nil {
		return nil
	}
	loss, err := l.findChangelogLoss(ctx, last.Layout, Extent{Starts: last.Changelog.Starts}, all, starts)
	if err != nil || len(loss.Lost) == 0 {
		return nil
	}
	return &loss
}
