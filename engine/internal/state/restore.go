package state

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/migrate"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/statestore"
)

// Resume stores what the recovery scan of a take-over has found, and removes leftover temporary directories. Last must
// already be set to the scan's epoch.
func (b *Backend) Resume(found *committed.RecoveryScan) error {
	b.stored, b.scannedEnds = found.Stored, b.Last.Changelog.Ends
	return b.RemoveTemporary()
}

// Load brings every keyed operator's state up to the last committed epoch: the last checkpoint from disk,
// then the changelog's tail. It waits until other shards have let go of the backend's partitions.
func (b *Backend) Load(ctx context.Context) (err error) {
	if len(b.Plan.Stages) == 0 {
		return nil
	}
	if b.Tombstones, err = b.Log.ReadRetention(ctx); err != nil {
		return err
	}
	if b.loaded, err = b.unpark(ctx); b.loaded || err != nil {
		return err
	}
	if err := b.acquire(ctx); err != nil {
		return err
	}
	b.lastCheckpoint, b.checkpointed = time.Now(), 0
	b.lastPostponed = time.Time{}
	if err := b.findEnds(ctx); err != nil {
		return err
	}
	r, err := b.newRestore()
	if err != nil {
		return err
	}
	if err := r.findTails(ctx); err != nil {
		return err
	}
	err = r.applyChangelog(ctx)
	b.loaded = err == nil
	return err
}

// findEnds looks up the ends of the changelog. A restore that follows reads at least this far.
func (b *Backend) findEnds(ctx context.Context) (err error) {
	b.Last.Changelog.At = time.Now()
	b.Last.Changelog.Ends, err = b.Log.ChangelogEnds(ctx, b.partitions())
	return err
}

// LoadCheckpoints replaces the state in memory with that in the backend's own stores. Then it applies the
// changelog records that read passes on, unless read is nil.
func (b *Backend) LoadCheckpoints(read func(committed.RecordFunc) error) error {
	if err := b.acquire(context.Background()); err != nil {
		return err
	}
	r, err := b.newRestore()
	if err != nil || read == nil {
		return err
	}
	if err := read(func(partition int32, key, value []byte) error { return r.add(partition, 0, key, value) }); err != nil {
		return err
	}
	return r.apply()
}

// budget returns the budget of the backend's tasks.
func (b *Backend) budget() *statestore.Budget { return cmp.Or(b.ownBudget, b.stores().budget) }

// makeTasks divides the backend's partitions among an operator's tasks, and loads their checkpoints.
func (b *Backend) makeTasks(k *keyedState) error {
	own := b.hold.partitions
	owned := make([][]int32, min(cmp.Or(k.node.Parallelism, b.Parallelism), len(own)))
	k.owner = slices.Repeat([]int32{-1}, b.Plan.Graph.Options.StatePartitions)
	for i, partition := range own {
		t := i * len(owned) / len(own)
		k.owner[partition], owned[t] = int32(t), append(owned[t], partition)
	}
	for _, parts := range owned {
		t, err := k.store.TaskWithin(b.budget(), parts)
		if err != nil {
			return err
		}
		if len(own) < len(k.owner) {
			t.Overdraw() // its input comes from other shards, which have committed it
		}
		k.tasks = append(k.tasks, t)
		if err := t.Load(); err != nil {
			return err
		}
	}
	return nil
}

// tailOf returns the position in each changelog partition from which an operator lacks the records.
// starts are the log start offsets.
func (b *Backend) tailOf(k *keyedState, starts []int64) ([]statestore.Position, error) {
	from := make([]statestore.Position, len(starts))
	for _, t := range k.tasks {
		for _, part := range t.Partitions() {
			at, ok := b.restoreFrom(t, part, starts[part])
			if empty := b.emptyAt(k.node, part); !ok || at.Offset < empty {
				if _, had := t.Position(part); had {
					if err := t.Wipe(part); err != nil {
						return nil, err
					}
				}
				at = statestore.Position{Offset: empty, Time: b.Last.Changelog.At}
			}
			if starts[part] > max(at.Offset, b.Last.Changelog.Start(int(part))) {
				return nil, fmt.Errorf("%w: %s/%d has just lost its records before offset %d", connectors.ErrTransient, b.Plan.ChangelogTopic(), part, starts[part])
			}
			from[part] = at
		}
	}
	return from, nil
}

// emptyAt returns the changelog offset from which a restore into an empty store yields a node's state. It is above 0 if
// the recovery scan has found no state of the node, so that a new operator does not cost a read of the whole changelog.
func (b *Backend) emptyAt(n *dsl.Node, partition int32) int64 {
	empty := b.stored != nil && !b.stored[b.Last.Names.Of(n)] || n == LedgerNode && !b.Last.Sinks.HasLedgers
	if !empty || int(partition) >= len(b.scannedEnds) {
		return 0
	}
	return b.scannedEnds[partition]
}

// restoreFrom returns the position of a partition's checkpoint, if the changelog continues it.
func (b *Backend) restoreFrom(t *statestore.Task, partition int32, logStart int64) (statestore.Position, bool) {
	pos, ok := t.Position(partition)
	if !ok {
		return pos, false
	}
	x, epoch := b.Last.Changelog, b.Last.Number.Load()
	if b.yield != nil && b.Last.Layout.Distributed() {
		epoch += 2 // a standby knows only shard 0's epoch, and the fastest shard may have written this checkpoint
	}
	if end := x.Ends[partition]; pos.Offset >= logStart && pos.Offset <= end && b.usable(pos, end, x, epoch, b.Last.History()) {
		return pos, true
	}
	b.Logger.Info("the changelog does not continue the checkpoint; restoring from its start", "partition", partition, "checkpoint", pos.Time)
	return pos, false
}

// usable reports whether the changelog, as of the given epoch, can continue a checkpoint. The checkpoint must be newer
// than the changelog's last renewal, and young enough that compaction has removed no tombstone after it. If the log was
// restored from a backup, the checkpoint can also be too new, or hold commits that the log has lost and whose numbers
// it has reused. Its number may be epoch+1, since an epoch that had nothing to commit checkpoints under the next
// number.
//
// The checkpoint's age does not matter if no record follows it in the partition, since it has then missed no tombstone.
// With transactions that also holds if one offset follows: a record and its commit marker take two.
func (b *Backend) usable(pos statestore.Position, end int64, x committed.Extent, epoch uint64, h committed.History) bool {
	current := pos.Offset == end || pos.Offset == end-1 && !b.AtLeastOnce
	return (x.Renewed == 0 || pos.Epoch > x.Renewed) && pos.Epoch <= epoch+1 && h.Has(migrate.CommitOfCheckpoint(pos)) && (current || pos.Fresh(time.Now(), b.Tombstones) == nil)
}

// CheckpointsCover reports whether the checkpoints hold all that the changelog has lost in the backend's partitions.
func (b *Backend) CheckpointsCover(ctx context.Context, s *committed.RecoveryScan) (covered bool, err error) {
	b.keepsLedgers = b.keepsLedgers || b.Last.Sinks.HasLedgers
	if err := b.Attach(ctx); err != nil {
		return false, err
	}
	if b.Tombstones, err = b.Log.ReadRetention(ctx); err != nil {
		return false, err
	}
	defer b.Release()
	if err := b.acquire(ctx); err != nil {
		return false, err
	}
	ends, err := b.Log.ChangelogOffsets(ctx, client.HighWatermark)
	if err != nil {
		return false, err
	}
	covered, last := true, &s.Recorded.Epoch
	for _, k := range b.states {
		if err := b.makeTasks(k); err != nil {
			return false, err
		}
		for part, need := range s.Changelog.Needs {
			if k.owner[part] < 0 {
				continue
			}
			pos, ok := k.tasks[k.owner[part]].Position(int32(part))
			covered = covered && (need == 0 || ok && pos.Offset >= need && b.usable(pos, ends[part], last.Changelog, last.Epoch, last.Terms))
		}
		k.release()
	}
	return covered, nil
}
