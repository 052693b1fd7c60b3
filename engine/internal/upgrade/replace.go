package upgrade

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/engine/internal/state"
	"github.com/millrace/millrace/statestore"
)

// store is a shard's committed state, which an upgrade changes in epochs that have no tasks and read no row.
type store struct {
	plan    *plan.Plan
	log     *committed.Log
	state   *state.Backend
	commits *commit.Committer
}

func storeOf(s *shard.Shard) store { return store{s.Plan, s.Log, s.State, s.Commits} }

// commitRebuild replaces the operators' records in the changelog by those of the nodes that a backfill has computed
// for them. If they need several epochs, all but the last mark the operators as being replaced. The last also
// records the moved splits.
func (s store) commitRebuild(ctx context.Context, operators []*dsl.Node, backfill *shard.Shard, computed []*dsl.Node, moved []dataflow.SplitReport) error {
	write := func(put committed.RecordFunc) error { return backfill.State.Entries(computed, put) }
	return s.replaceState(ctx, operators, write, func() error {
		for _, n := range operators {
			s.commits.Last.Rebuilt(n)
			if r, fromInput := backfill.Reached()[n]; fromInput {
				s.commits.Last.Backfilled(n, r.Watermark)
			}
		}
		if err := s.noteMisses(backfill, computed); err != nil {
			return err
		}
		return s.commits.CommitState(ctx, moved...)
	})
}

// commitRewind replaces all state and the sinks' ledgers. Only its last epoch moves the splits; any before it
// mark the rewind as unfinished.
func (s store) commitRewind(ctx context.Context, r *rewind, backfill *shard.Shard, moved []dataflow.SplitReport) error {
	computed := r.graph.nodesOf(r.operators)
	finish := func() error {
		if err := s.commits.Last.EndRewind(s.commits.Txn.Log, backfill.Last, r.limit); err != nil {
			return err
		}
		if err := r.markSinks(ctx); err != nil {
			return err
		}
		if err := s.noteMisses(backfill, computed); err != nil {
			return err
		}
		return s.commits.CommitState(ctx, moved...)
	}
	if len(s.plan.Stages) == 0 {
		return finish()
	}
	owners := []*dsl.Node{state.LedgerNode}
	for _, f := range s.plan.Stages {
		owners = append(owners, f.Head)
	}
	s.commits.Last.BeginRewind(r.to)
	return s.replaceState(ctx, owners, func(put committed.RecordFunc) error { return backfill.State.Entries(computed, put) }, finish)
}

// noteMisses makes the open epoch record what the operators that a backfill has computed did not get.
func (s store) noteMisses(backfill *shard.Shard, computed []*dsl.Node) error {
	for _, n := range computed {
		if err := s.commits.Last.NoteMisses(s.commits.Txn.Log, n, backfill.FailedRows().MissesOf(n, backfill.Plan.Graph, s.plan.Graph)); err != nil {
			return err
		}
	}
	return nil
}

// replaceState is commitRebuild with a function that commits the last epoch.
func (s store) replaceState(ctx context.Context, owners []*dsl.Node, write func(put committed.RecordFunc) error, finish func() error) (err error) {
	var names []string
	for _, n := range owners {
		names = append(names, s.commits.Last.StableName(n))
	}
	stale := &topicKeys{bag: s.state.NewBag()}
	defer func() { err = errors.Join(err, stale.bag.Close()) }()
	err = stale.read(ctx, s.log, s.plan.ChangelogTopic(), func(key []byte) (bool, error) {
		name, err := statestore.Operator(key)
		return slices.Contains(names, name), err
	})
	if err != nil {
		return err
	}
	if s.commits.Last.Changelog.Renewed > s.commits.Last.Number.Load() { // what is written now may hide that records were lost
		names = slices.Concat(names, slices.Collect(maps.Keys(s.commits.Last.LayoutHashes())), s.commits.Last.Dropped)
	}
	s.commits.Last.BeginReplacing(names)
	err = s.replaceRecords(ctx, stale, write)
	s.commits.Last.EndReplacing()
	if err == nil {
		err = finish()
	}
	if err != nil && s.commits.TimedOut() {
		s.commits.Txn.Shrink(s.commits.Txn.Written())
		return fmt.Errorf("%w: writing the state exceeded the transaction timeout: %v", connectors.ErrTransient, err)
	}
	return err
}

// replaceRecords appends the records from write, then tombstones for the stale keys that it has not put.
// Those of dropped namespaces' marks come first, or they would delete new records.
func (s store) replaceRecords(ctx context.Context, stale *topicKeys, write func(put committed.RecordFunc) error) error {
	put := s.commits.StateWriter(ctx)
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
