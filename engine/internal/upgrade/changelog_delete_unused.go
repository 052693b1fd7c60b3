package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/statestore"
)

// DeleteUnused writes tombstones for the state that was dropped or replaced, or that an interrupted replacement has
// left. Its epochs record the present file, so all remaining state must fit that file. If it fails, the next take-over
// deletes the rest.
func DeleteUnused(ctx context.Context, sh *shard.Shard) error {
	s, names := storeOf(sh), slices.Clone(sh.Last.Names.Dropped)
	if len(names) == 0 {
		return nil
	}
	err := s.write(ctx, func(put committed.RecordFunc) error {
		if err := s.deleteKeysOf(ctx, names, put); err != nil {
			return err
		}
		if err := sh.Last.Forget(s.commits.Txn.Log); err != nil {
			return err
		}
		return s.commits.CommitState(ctx)
	})
	if len(s.plan.Stages) == 0 && errors.Is(err, client.ErrNotAuthorized) { // a pipeline without state needs no ACLs for the changelog
		return nil
	}
	return err
}

// deleteKeysOf passes to put a tombstone for every key that the changelog has under the given stable names. Deleting a
// key twice is harmless, so it writes the tombstones whenever its keys fill an eighth of the state's memory limit.
func (s store) deleteKeysOf(ctx context.Context, names []string, put committed.RecordFunc) error {
	if len(names) == 0 {
		return nil
	}
	partitions, err := s.log.Partitions(ctx, s.plan.ChangelogTopic())
	if len(s.plan.Stages) == 0 && errors.Is(err, client.ErrUnknownTopic) { // the pipeline no longer needs it
		return nil
	}
	if err != nil {
		return err
	}
	_, limit := s.state.Memory()
	live := newLiveKeys()
	err = s.log.ReadTopic(ctx, s.plan.ChangelogTopic(), make([]int64, partitions), func(partition int32, key, value []byte) error {
		if name, err := statestore.Operator(key); err != nil || !slices.Contains(names, name) {
			return err
		}
		live.set(partition, key, value != nil)
		if live.sizeBytes() <= limit/8 {
			return nil
		}
		if err := live.deleteAll(put); err != nil {
			return err
		}
		return s.commits.CommitState(ctx) // the rest of the read may outlast a transaction
	})
	if err != nil {
		return fmt.Errorf("delete unused state from %s: %w", s.plan.ChangelogTopic(), err)
	}
	return live.deleteAll(put)
}
