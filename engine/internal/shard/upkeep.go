package shard

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/statestore"
)

// Some epochs run without tasks. They read no row, and the coordinator writes their records.

// rewriteChangelog writes all state to the changelog again, in epochs of its own. They change no value, and
// only the last accepts the loss. So after a crash the next run finds it again, and the checkpoint covers it.
func (s *Shard) rewriteChangelog(ctx context.Context, loss *committed.ChangelogLoss) error {
	s.Logger.Warn(loss.Error()+"; writing this worker's state to it again", "topic", s.Plan.ChangelogTopic())
	if err := s.State.CheckpointAll(); err != nil {
		return err
	}
	if err := s.State.Entries(nil, s.Commits.StateWriter(ctx)); err != nil {
		return err
	}
	s.Last.AcceptChangelog(loss)
	if err := s.Commits.CommitState(ctx); err != nil {
		return err
	}
	return s.State.CheckpointAll() // older ones no longer count
}

// ReplaceState replaces the operators' records in the changelog by those of the nodes that a replay has computed
// for them. If they need several epochs, all but the last mark the operators as being replaced. The last also
// records the moved splits.
func (s *Shard) ReplaceState(ctx context.Context, operators []*dsl.Node, replay *Shard, computed []*dsl.Node, moved []dataflow.SplitReport) error {
	write := func(put committed.RecordFunc) error { return replay.State.Entries(computed, put) }
	return s.replaceState(ctx, operators, write, func() error {
		for _, n := range operators {
			s.Last.Rebuilt(n)
			if r, fromInput := replay.reached[n]; fromInput {
				s.Last.Replayed(n, r.Watermark)
			}
		}
		if err := s.noteMisses(replay, computed); err != nil {
			return err
		}
		return s.Commits.CommitState(ctx, moved...)
	})
}

// replaceState is ReplaceState with a function that commits the last epoch.
func (s *Shard) replaceState(ctx context.Context, owners []*dsl.Node, write func(put committed.RecordFunc) error, finish func() error) (err error) {
	var names []string
	for _, n := range owners {
		names = append(names, s.Last.StableName(n))
	}
	stale := &topicKeys{bag: s.State.NewBag()}
	defer func() { err = errors.Join(err, stale.bag.Close()) }()
	err = stale.read(ctx, s.Log, s.Plan.ChangelogTopic(), func(key []byte) (bool, error) {
		name, err := statestore.Operator(key)
		return slices.Contains(names, name), err
	})
	if err != nil {
		return err
	}
	if s.Last.Changelog.Renewed > s.Last.Number.Load() { // what is written now may hide that records were lost
		names = slices.Concat(names, slices.Collect(maps.Keys(s.Last.LayoutHashes())), s.Last.Dropped)
	}
	s.Last.BeginReplacing(names)
	err = s.replaceRecords(ctx, stale, write)
	if s.Last.EndReplacing(); err == nil {
		err = finish()
	}
	if err != nil && s.Commits.TimedOut() {
		s.txn.Shrink(s.txn.Written())
		return fmt.Errorf("%w: writing the state exceeded the transaction timeout: %v", connectors.ErrTransient, err)
	}
	return err
}

// replaceRecords appends the records from write, then tombstones for the stale keys that it has not put.
// Those of dropped namespaces' marks come first, or they would delete new records.
func (s *Shard) replaceRecords(ctx context.Context, stale *topicKeys, write func(put committed.RecordFunc) error) error {
	put := s.Commits.StateWriter(ctx)
	deleteStale := func(marks bool) error {
		return stale.each(func(partition int32, key []byte) error {
			if statestore.MarksDrop(key) != marks {
				return nil
			}
			return put(partition, key, nil)
		})
	}
	if err := deleteStale(true); err != nil {
		return err
	}
	err := write(func(partition int32, key, value []byte) error {
		if err := stale.remove(partition, key); err != nil {
			return err
		}
		return put(partition, key, value)
	})
	if err != nil {
		return err
	}
	return deleteStale(false)
}
