package shard

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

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
	if err := s.State.Entries(nil, s.stateWriter(ctx)); err != nil {
		return err
	}
	s.Last.AcceptChangelog(loss)
	if err := s.commitState(ctx); err != nil {
		return err
	}
	return s.State.CheckpointAll() // older ones no longer count
}

// stateWriter returns a function that appends a record to the changelog, after committing the open
// epoch if that is full.
func (s *Shard) stateWriter(ctx context.Context) committed.RecordFunc {
	s.open.began = time.Now()
	w := s.txn.newWriter(ctx)
	return func(partition int32, key, value []byte) error {
		if s.txn.full() {
			if err := s.commitState(ctx); err != nil {
				return err
			}
		}
		return w.AppendChange(partition, key, value)
	}
}

// commitState commits an epoch after whose failure the state is loaded again.
func (s *Shard) commitState(ctx context.Context, moved ...dataflow.SplitReport) error {
	if s.Spread() { // An epoch needs all shards. These records change no value, so a transaction will do.
		defer s.txn.reset()
		return s.txn.log.commit(ctx, s.groupMeta(), nil)
	}
	err := s.commit(ctx, &dataflow.Acks{Splits: moved})
	if s.open.unannounced, s.open.inDoubt = false, nil; err == nil {
		s.open.began = time.Now()
	}
	return err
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
		return s.commitState(ctx, moved...)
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
	if err != nil && time.Since(s.open.began) >= s.txn.limits.timeout {
		s.txn.limits.timedOut(s.txn.uncommitted.Load())
		return fmt.Errorf("%w: writing the state exceeded the transaction timeout: %v", connectors.ErrTransient, err)
	}
	return err
}

// replaceRecords appends the records from write, then tombstones for the stale keys that it has not put.
// Those of dropped namespaces' marks come first, or they would delete new records.
func (s *Shard) replaceRecords(ctx context.Context, stale *topicKeys, write func(put committed.RecordFunc) error) error {
	put := s.stateWriter(ctx)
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
