package state

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/statestore"
)

const (
	// restoreSteps is how often a restore evicts while it reads as many bytes as the budget has.
	restoreSteps = 256
	// recordOverhead is what a record takes in memory besides its key and value, roughly.
	recordOverhead = 64

	// announcedOffsets is the size of a restore that takes long enough to be worth a log line.
	announcedOffsets = 100_000
	announceEvery    = 5 * time.Second
)

// restore applies changelog records to the checkpoints. It evicts as it goes, so that state of any
// size passes through the budget to the disk, and leaves checkpoints, so that a crash loses little.
//
// Invariants:
//
//  1. An operator gets no record from before its own position. An old value could otherwise be
//     evicted, and after a crash nothing would replace it.
//  2. A checkpoint on the way keeps the time of the position that the restore began from, since
//     compaction removes the tombstones ahead of it as if it had not moved.
type restore struct {
	backend *Backend
	owners  map[string]*keyedState                // by stable name
	from    map[*keyedState][]statestore.Position // by partition; empty without a changelog

	unevicted int64   // bytes applied since the last eviction
	next      []int64 // by partition, the offset after the last record; MaxInt64 for those of other shards
}

// newRestore loads the checkpoints of the partitions that the backend has just acquired.
func (b *Backend) newRestore() (*restore, error) {
	r := &restore{backend: b, owners: map[string]*keyedState{}, from: map[*keyedState][]statestore.Position{}}
	for n, k := range b.states {
		r.owners[k.name] = k
		if err := b.makeTasks(k); err != nil {
			return nil, fmt.Errorf("load state of operator %s: %w", n.Name, err)
		}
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
	for n, k := range b.states {
		if r.from[k], err = b.tailOf(k, starts); err != nil {
			return fmt.Errorf("load state of operator %s: %w", n.Name, err)
		}
		for _, part := range b.hold.partitions {
			r.next[part] = max(min(r.next[part], r.from[k][part].Offset), starts[part])
		}
	}
	r.nameCommits()
	return nil
}

// nameCommits is Backend.nameCommits for all tasks. Their checkpoints must have been checked.
func (r *restore) nameCommits() {
	for _, k := range r.owners {
		for _, t := range k.tasks {
			r.backend.nameCommits(t)
		}
	}
}

// positions yields the position that each operator has begun from in each partition.
func (r *restore) positions(yield func(*statestore.Position) bool) {
	for _, from := range r.from {
		for _, part := range r.backend.hold.partitions {
			if !yield(&from[part]) {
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
		if err := b.Last.CheckSplitsTopic(1); err != nil && !b.AtLeastOnce {
			return err // there is state, but no epoch record
		}
		r.next[partition] = offset + 1
		if err := r.apply(partition, offset, key, value); err != nil || r.unevicted > 0 {
			return err
		}
		done := total - r.left()
		b.Progress.Restored.Store(done)
		if time.Since(announced) >= announceEvery {
			announced = time.Now()
			b.Logger.Info("restoring state from the changelog", "records", total, "read", done, "percent", 100*done/max(total, 1))
		}
		if every := b.Plan.Graph.Options.Checkpoint; every == 0 || time.Since(checkpointed) < every {
			return nil
		}
		defer func() { checkpointed = time.Now() }()
		return r.checkpoint()
	})
	if err != nil {
		return err
	}
	if total >= announcedOffsets {
		b.Logger.Info("state has been restored", "records", total, "took", time.Since(began))
	}
	if renew || total >= announcedOffsets {
		b.lastCheckpoint = time.Time{} // or a crash would repeat the restore, or find an old checkpoint outdated
	}
	return r.evict()
}

// left returns the number of offsets that have not been read.
func (r *restore) left() (n int64) {
	for part, end := range r.backend.Last.Changelog.Ends {
		n += max(end-r.next[part], 0)
	}
	return n
}

// apply applies a record. Afterwards r.unevicted is 0 if it has evicted.
func (r *restore) apply(partition int32, offset int64, key, value []byte) error {
	b := r.backend
	name, err := statestore.Operator(key)
	if err != nil {
		return fmt.Errorf("changelog %s/%d: %w", b.Plan.ChangelogTopic(), partition, err)
	}
	// There is no owner for the state of an operator that the pipeline no longer has.
	if k := r.owners[name]; k != nil && (len(r.from) == 0 || offset >= r.from[k][partition].Offset) {
		if err := k.tasks[k.owner[partition]].Restore(partition, key, value); err != nil {
			return err
		}
	}
	if r.unevicted += int64(len(key) + len(value) + recordOverhead); r.unevicted < min(b.Plan.Graph.Options.StateMemory/restoreSteps, 1<<20) {
		return nil
	}
	return r.evict()
}

func (r *restore) evict() error {
	r.unevicted = 0
	for _, k := range r.owners {
		for _, t := range k.tasks {
			if err := t.Evict(); err != nil {
				return fmt.Errorf("operator %s: %w", k.node.Name, err)
			}
		}
	}
	return nil
}

// checkpoint records how far the restore has come.
func (r *restore) checkpoint() error {
	b := r.backend
	return b.checkpointAll(func(k *keyedState, t *statestore.Task) map[int32]statestore.Position {
		if t.Assembling() {
			return nil
		}
		positions := map[int32]statestore.Position{}
		for _, part := range t.Partitions() {
			at := r.from[k][part]
			at.Offset, at.Epoch = max(at.Offset, min(r.next[part], b.Last.Changelog.Ends[part])), b.Last.Number.Load()+1
			at.Meta = b.Last.LastCommit(part).Bytes()
			positions[part] = at
		}
		return positions
	})
}
