package upgrade

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/engine/internal/state"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/statestore"
)

// DeleteUnused writes tombstones for the state that was dropped or replaced, or that an interrupted replacement has
// left. Its epochs record the present file, so all state must be fit for that. What a failure leaves is deleted
// at the next take-over.
func DeleteUnused(ctx context.Context, sh *shard.Shard) error {
	s, names := storeOf(sh), slices.Clone(sh.Last.Dropped)
	if len(names) == 0 {
		return nil
	}
	if sh.Last.HasLedgers { // an earlier release has filled them again since a rewind
		names = slices.DeleteFunc(names, func(as string) bool { return as == state.LedgerNode.Name })
	}
	err := s.withKeysOf(ctx, names, func(keys *topicKeys) error {
		return s.write(ctx, func(put committed.RecordFunc) error {
			if err := keys.delete(put); err != nil {
				return err
			}
			if err := sh.Last.Forget(s.commits.Txn.Log); err != nil {
				return err
			}
			return s.commits.CommitState(ctx)
		})
	})
	if len(s.plan.Stages) == 0 && errors.Is(err, client.ErrNotAuthorized) { // it no longer needs the changelog's ACLs
		return nil
	}
	return err
}

// withKeysOf calls do with the keys that the changelog has under some stable names.
func (s store) withKeysOf(ctx context.Context, names []string, do func(*topicKeys) error) (err error) {
	keys := &topicKeys{bag: s.state.NewBag()}
	defer func() { err = errors.Join(err, keys.bag.Close()) }()
	if len(names) > 0 {
		err = keys.read(ctx, s.log, s.plan.ChangelogTopic(), func(key []byte) (bool, error) {
			name, err := statestore.Operator(key)
			return slices.Contains(names, name), err
		})
	}
	if len(s.plan.Stages) == 0 && errors.Is(err, client.ErrUnknownTopic) { // the pipeline no longer needs it
		err = nil
	}
	if err != nil {
		return err
	}
	return do(keys)
}
