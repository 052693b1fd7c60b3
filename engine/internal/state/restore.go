package state

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/statestore"
)

// Load brings every keyed operator's state up to the last committed epoch:
// the last checkpoint from disk, then the changelog's tail.
func (b *Backend) Load(ctx context.Context) (err error) {
	b.lastCheckpoint = time.Now()
	if len(b.Plan.Stages) == 0 {
		return nil
	}
	if b.Tombstones, err = b.Log.ReadRetention(ctx); err != nil {
		return err
	}
	// The replay below reads at least this far.
	b.Last.Changelog.At = time.Now()
	if b.Last.Changelog.Ends, err = b.Log.ChangelogOffsets(ctx, client.HighWatermark); err != nil {
		return err
	}
	restore, err := b.LoadCheckpoints()
	if err != nil {
		return err
	}
	from, err := b.tail(ctx)
	if err != nil {
		return err
	}
	return b.Log.Replay(ctx, b.Plan.ChangelogTopic(), from, func(partition int32, key, value []byte) error {
		if err := b.Last.CheckSplitsTopic(1); err != nil && !b.AtLeastOnce {
			return err // there is state, but no epoch record
		}
		return restore(partition, key, value)
	})
}

// LoadCheckpoints replaces the state in memory with that on disk. It returns a function that applies a
// changelog record to it.
func (b *Backend) LoadCheckpoints() (restore committed.RecordFunc, err error) {
	if err := b.open(); err != nil {
		return nil, err
	}
	owners := map[string]*keyedState{} // by stable name
	for n, k := range b.states {
		k.release()
		owners[b.Last.StableName(n)] = k
		if err := b.makeTasks(k); err != nil {
			return nil, fmt.Errorf("load state of operator %s: %w", n.Name, err)
		}
	}
	return func(partition int32, key, value []byte) error {
		name, err := statestore.Operator(key)
		if err != nil {
			return fmt.Errorf("changelog %s/%d: %w", b.Plan.ChangelogTopic(), partition, err)
		}
		k := owners[name]
		if k == nil {
			return nil // state of an operator that the pipeline no longer has
		}
		return k.tasks[k.owner[partition]].Restore(partition, key, value)
	}, nil
}

// makeTasks assigns an operator's state partitions to tasks and loads their checkpoints.
func (b *Backend) makeTasks(k *keyedState) error {
	partitions := b.Plan.Graph.Options.StatePartitions
	tasks := min(cmp.Or(k.node.Parallelism, b.Parallelism), partitions)
	owned := make([][]int32, tasks)
	k.owner = make([]int32, partitions)
	for i := range partitions {
		t := i * tasks / partitions
		k.owner[i] = int32(t)
		owned[t] = append(owned[t], int32(i))
	}
	for _, parts := range owned {
		t, err := k.store.Task(parts)
		if err != nil {
			return err
		}
		k.tasks = append(k.tasks, t)
		if err := t.Load(); err != nil {
			return err
		}
	}
	return nil
}

// tail returns the offset in each changelog partition from which some checkpoint lacks the records.
func (b *Backend) tail(ctx context.Context) ([]int64, error) {
	starts, err := b.Log.ChangelogOffsets(ctx, client.Earliest)
	if err != nil {
		return nil, err
	}
	from := slices.Repeat([]int64{math.MaxInt64}, len(starts))
	for n, k := range b.states {
		for part, start := range starts {
			at, err := b.restoreFrom(k.tasks[k.owner[part]], int32(part), start)
			if err == nil && start > max(at, b.Last.Changelog.Start(part)) {
				err = fmt.Errorf("%w: %s/%d has just lost its records before offset %d", connectors.ErrTransient, b.Plan.ChangelogTopic(), part, start)
			}
			if err != nil {
				return nil, fmt.Errorf("load state of operator %s: %w", n.Name, err)
			}
			from[part] = min(from[part], at)
		}
	}
	return from, nil
}

// usable reports whether a checkpoint is old enough and new enough to continue with the changelog
// of an epoch. It can be too new after the log was restored from a backup. An epoch that had
// nothing to commit checkpoints under the next number.
func (b *Backend) usable(pos statestore.Position, x committed.Extent, epoch uint64) bool {
	return (x.Renewed == 0 || pos.Epoch > x.Renewed) && pos.Epoch <= epoch+1 && pos.Fresh(time.Now(), b.Tombstones) == nil
}

// restoreFrom returns the changelog offset at which a partition's restore starts. It drops a
// checkpoint that the changelog no longer covers, and restores from the beginning.
func (b *Backend) restoreFrom(t *statestore.Task, partition int32, logStart int64) (int64, error) {
	pos, ok := t.Position(partition)
	switch {
	case !ok:
		return 0, nil
	case pos.Offset >= logStart && pos.Offset <= b.Last.Changelog.Ends[partition] && b.usable(pos, b.Last.Changelog, b.Last.Number.Load()):
		return pos.Offset, nil
	}
	b.Logger.Info("the changelog does not continue the checkpoint; restoring from its start", "partition", partition, "checkpoint", pos.Time)
	return 0, t.Wipe(partition)
}

// CheckpointsCover reports whether the checkpoints hold all that the changelog has lost.
func (b *Backend) CheckpointsCover(ctx context.Context, s *committed.Survey) (covered bool, err error) {
	b.keepsLedgers = b.keepsLedgers || b.Last.HasLedgers
	if err := b.Attach(ctx); err != nil {
		return false, err
	}
	if b.Tombstones, err = b.Log.ReadRetention(ctx); err != nil {
		return false, err
	}
	covered = true
	for _, k := range b.states {
		k.release()
		if err := b.makeTasks(k); err != nil {
			return false, err
		}
		for part, need := range s.Changelog.Needs {
			pos, ok := k.tasks[k.owner[part]].Position(int32(part))
			covered = covered && (need == 0 || ok && pos.Offset >= need && b.usable(pos, s.Recorded.Epoch.Changelog, s.Recorded.Epoch.Epoch))
		}
		k.release()
	}
	return covered, nil
}
