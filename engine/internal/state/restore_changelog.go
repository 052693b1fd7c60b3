package state

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/statestore"
)

const (
	// announcedOffsets is the size of a restore that takes long enough to be worth a log line.
	announcedOffsets = 100_000
	announceEvery    = 5 * time.Second
	// restoreIntervals multiplies the default checkpoint interval during a restore. A checkpoint during the restore
	// delays results, whereas the checkpoint after it does not.
	restoreIntervals = 3
)

// restore applies changelog records on top of the checkpoints. It evicts as it goes, so that state of any size can be
// restored within the memory budget. It also writes checkpoints, so that a crash loses little work.
//
// Invariants:
//
//  1. An operator gets no record from before its own position. An old value could otherwise be
//     evicted, and after a crash nothing would replace it.
//  2. An intermediate checkpoint keeps the time of the position that the restore began from, since
//     compaction removes the tombstones ahead of it as if the restore had not advanced.
//  3. The batch is applied before a checkpoint, since next includes its records. No checkpoint follows a batch that failed.
type restore struct {
	backend *Backend
	owners  map[string]*restoredState // by stable name
	batch   *replayBatch

	unapplied int     // bytes read since the batch was last applied
	next      []int64 // by partition, the offset after the last record read; MaxInt64 for other shards' partitions
}

// restoredState is an operator's state during a restore.
type restoredState struct {
	*keyedState
	parts []*replayTask         // by task
	from  []statestore.Position // by partition, where the operator's tail begins; nil without a changelog
}

// newRestore loads the checkpoints of the partitions that the backend has just acquired.
func (b *Backend) newRestore() (*restore, error) {
	r := &restore{backend: b, owners: map[string]*restoredState{}, batch: newReplayBatch(b.budget())}
	for n, k := range b.states {
		if err := b.makeTasks(k); err != nil {
			return nil, fmt.Errorf("load state of operator %s: %w", n.Name, err)
		}
		r.owners[k.name] = &restoredState{keyedState: k, parts: r.batch.addTasks(k)}
	}
	return r, nil
}

// findTails wipes the checkpoints that the changelog does not continue, and finds the earliest position of
// any operator in each partition.
func (r *restore) findTails(ctx context.Context) error {
	b := r.backend
	starts, err := b.Log.ChangelogOffsets(ctx, client.Earliest)
	if err != nil {
		return err
	}
	r.next = slices.Repeat([]int64{math.MaxInt64}, len(starts))
	for _, o := range r.owners {
		if o.from, err = b.tailOf(o.keyedState, starts); err != nil {
			return fmt.Errorf("load state of operator %s: %w", o.node.Name, err)
		}
		for _, part := range b.hold.partitions {
			r.next[part] = max(min(r.next[part], o.from[part].Offset), starts[part])
		}
	}
	r.setCommitMeta()
	return nil
}

// setCommitMeta calls Backend.setCommitMeta for all tasks. findTails must have checked their checkpoints.
func (r *restore) setCommitMeta() {
	for _, k := range r.owners {
		for _, t := range k.tasks {
			r.backend.setCommitMeta(t)
		}
	}
}

// positions yields the position that each operator has begun from in each partition.
func (r *restore) positions(yield func(*statestore.Position) bool) {
	for _, o := range r.owners {
		for _, part := range r.backend.hold.partitions {
			if !yield(&o.from[part]) {
				return
			}
		}
	}
}

// applyChangelog reads the tails to the changelog's end.
func (r *restore) applyChangelog(ctx context.Context) error {
	b, renew := r.backend, false
	for at := range r.positions {
		renew = renew || time.Since(at.Time) > b.Tombstones/2
	}
	began, total := time.Now(), r.left()
	if total >= announcedOffsets {
		b.Logger.Info("restoring state from the changelog", "records", total)
	}
	b.Progress.ToRestore.Store(total)
	defer b.Progress.Restored.Store(0)
	defer b.Progress.ToRestore.Store(0)
	announced, checkpointed := began, began
	err := b.Log.ReadWithOffsets(ctx, b.Plan.ChangelogTopic(), slices.Clone(r.next), func(partition int32, offset int64, key, value []byte) error {
		if err := b.Last.Topics.CheckSplitsTopic(1); err != nil && !b.AtLeastOnce {
			return err // there is state, but no epoch record
		}
		r.next[partition] = offset + 1
		if err := r.add(partition, offset, key, value); err != nil || r.unapplied > 0 {
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx) // the fetcher would first hand out all that it has read ahead
		}
		done := total - r.left()
		b.Progress.Restored.Store(done)
		if time.Since(announced) >= announceEvery {
			announced = time.Now()
			b.Logger.Info("restoring state from the changelog", "records", total, "read", done, "percent", 100*done/max(total, 1))
		}
		if every := r.checkpointEvery(); every == 0 || time.Since(checkpointed) < every {
			return nil
		}
		defer func() { checkpointed = time.Now() }()
		return r.checkpoint()
	})
	if err != nil {
		return err
	}
	if err := r.apply(); err != nil {
		return err
	}
	if total >= announcedOffsets {
		b.Logger.Info("state has been restored", "records", total, "took", time.Since(began))
	}
	if renew || total >= announcedOffsets {
		b.lastCheckpoint = time.Time{} // checkpoint soon, or a crash would repeat the restore or find the checkpoint expired
	}
	return nil
}

// checkpointEvery returns the time between the restore's checkpoints, or 0 for none.
func (r *restore) checkpointEvery() time.Duration {
	o := r.backend.Plan.Graph.Options
	if o.CheckpointStateBytes > 0 {
		return restoreIntervals * o.Checkpoint
	}
	return o.Checkpoint
}

// left returns the number of offsets that have not been read.
func (r *restore) left() (n int64) {
	for part, end := range r.backend.Last.Changelog.Ends {
		n += max(end-r.next[part], 0)
	}
	return n
}

// add adds a record to the batch, and applies the batch if it is full. r.unapplied is 0 afterwards only in that case.
func (r *restore) add(partition int32, offset int64, key, value []byte) error {
	name, err := statestore.Operator(key)
	if err != nil {
		return fmt.Errorf("changelog %s/%d: %w", r.backend.Plan.ChangelogTopic(), partition, err)
	}
	// There is no owner for the state of an operator that the pipeline no longer has.
	if o := r.owners[name]; o != nil && (o.from == nil || offset >= o.from[partition].Offset) {
		r.batch.add(o.parts[o.owner[partition]], partition, key, value)
	}
	if r.unapplied += len(key) + len(value) + recordOverhead; r.unapplied < r.batch.limitBytes {
		return nil
	}
	return r.apply()
}

// apply applies the batch, and evicts.
func (r *restore) apply() error {
	r.unapplied = 0
	return r.batch.apply()
}

// checkpoint records how far the restore has come.
func (r *restore) checkpoint() error {
	if err := r.apply(); err != nil {
		return err
	}
	b := r.backend
	return b.checkpointAll(func(k *keyedState, t *statestore.Task) map[int32]statestore.Position {
		if t.Assembling() {
			return nil
		}
		positions := map[int32]statestore.Position{}
		for _, part := range t.Partitions() {
			at := r.owners[k.name].from[part]
			at.Offset, at.Epoch = max(at.Offset, min(r.next[part], b.Last.Changelog.Ends[part])), b.Last.Number.Load()+1
			at.Meta = b.Last.LastCommit(part).Bytes()
			positions[part] = at
		}
		return positions
	})
}
