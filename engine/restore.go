package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/statestore"
)

// loadStates brings every keyed operator's state up to the last committed epoch:
// the last checkpoint from disk, then the changelog's tail.
func (b *stateBackend) loadStates(ctx context.Context) error {
	if err := b.openStates(); err != nil {
		return err
	}
	if err := b.readRetention(ctx); err != nil {
		return err
	}
	// The replay below reads at least this far.
	var err error
	b.last.changelog.at = time.Now()
	if b.last.changelog.Ends, err = b.changelogOffsets(ctx, client.HighWatermark); err != nil {
		return err
	}
	from := map[client.TopicPartition]int64{}
	owners := map[string]*keyedState{}
	for n, k := range b.states {
		k.release()
		owners[b.last.stableName(n)] = k
		if err := b.loadState(ctx, k, from); err != nil {
			return fmt.Errorf("load state of operator %s: %w", n.Name, err)
		}
	}
	if len(from) == 0 {
		return nil
	}
	return b.replay(ctx, from, func(tp client.TopicPartition, key, value []byte) error {
		if err := b.last.checkSplitsTopic(1); err != nil && !b.options.AtLeastOnce {
			return err // there is state, but no epoch record
		}
		return restore(owners, tp, key, value)
	})
}

// restore applies a changelog record. owners is indexed by stable name.
func restore(owners map[string]*keyedState, tp client.TopicPartition, key, value []byte) error {
	name, err := statestore.Operator(key)
	if err != nil {
		return fmt.Errorf("changelog %s/%d: %w", tp.Topic, tp.Partition, err)
	}
	k := owners[name]
	if k == nil {
		return nil // state of an operator that the pipeline no longer has; see statereview.go
	}
	return k.tasks[k.owner[tp.Partition]].Restore(tp.Partition, key, value)
}

// makeTasks assigns an operator's state partitions to tasks and loads their checkpoints.
func (b *stateBackend) makeTasks(k *keyedState) error {
	partitions := b.settings.StatePartitions
	tasks := min(b.parallelism(k.node), partitions)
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

// loadState creates an operator's tasks and lowers from to their checkpoint offsets.
func (b *stateBackend) loadState(ctx context.Context, k *keyedState, from map[client.TopicPartition]int64) error {
	if err := b.makeTasks(k); err != nil {
		return err
	}
	starts, err := b.client.ListOffsets(ctx, client.Earliest, changelogPartitions(b.plan)...)
	if err != nil {
		return err
	}
	for _, t := range k.tasks {
		for _, part := range t.Partitions() {
			tp := client.TopicPartition{Topic: b.plan.ChangelogTopic(), Partition: part}
			at, err := b.restoreFrom(t, part, starts[tp])
			if err != nil {
				return err
			}
			if starts[tp] > max(at, b.last.changelog.start(int(part))) {
				return fmt.Errorf("%w: %s has just lost its records before offset %d", connectors.ErrTransient, tp, starts[tp])
			}
			if was, ok := from[tp]; !ok || at < was {
				from[tp] = at
			}
		}
	}
	return nil
}

// usable reports whether a checkpoint is old enough and new enough to continue with the changelog
// of an epoch. It can be too new after the log was restored from a backup. An epoch that had
// nothing to commit checkpoints under the next number.
func (b *stateBackend) usable(pos statestore.Position, x changelogExtent, epoch uint64) bool {
	return (x.Renewed == 0 || pos.Epoch > x.Renewed) && pos.Epoch <= epoch+1 && pos.Fresh(time.Now(), b.tombstones) == nil
}

// restoreFrom returns the changelog offset at which a partition's restore starts. It drops a
// checkpoint that the changelog no longer covers, and restores from the beginning.
func (b *stateBackend) restoreFrom(t *statestore.Task, partition int32, logStart int64) (int64, error) {
	pos, ok := t.Position(partition)
	switch {
	case !ok:
		return 0, nil
	case pos.Offset >= logStart && pos.Offset <= b.last.changelog.Ends[partition] && b.usable(pos, b.last.changelog, b.last.number.Load()):
		return pos.Offset, nil
	}
	b.logger.Info("the changelog does not continue the checkpoint; restoring from its start", "partition", partition, "checkpoint", pos.Time)
	return 0, t.Wipe(partition)
}

// checkpointsCover reports whether the checkpoints hold all that the changelog has lost.
func (p *Pipeline) checkpointsCover(ctx context.Context, s *survey) (bool, error) {
	b := p.backend
	b.keepsLedgers = b.keepsLedgers || p.last.hasLedgers
	if err := errors.Join(p.openStores(ctx), b.readRetention(ctx)); err != nil {
		return false, err
	}
	covered := true
	for _, k := range b.states {
		k.release()
		if err := b.makeTasks(k); err != nil {
			return false, err
		}
		for part, need := range s.changelog.needs {
			pos, ok := k.tasks[k.owner[part]].Position(int32(part))
			covered = covered && (need == 0 || ok && pos.Offset >= need && b.usable(pos, s.log.epoch.Changelog, s.log.epoch.Epoch))
		}
		k.release()
	}
	return covered, nil
}
