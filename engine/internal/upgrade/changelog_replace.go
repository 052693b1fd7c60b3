package upgrade

import (
	"context"
	"fmt"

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

// replacement is new state for some operators.
type replacement struct {
	operators []*dsl.Node
	// entries passes all of the new state to put, as changelog records under the operators' present stable names.
	entries func(put committed.RecordFunc) error
	// prepare runs just before the commit that switches to the new state, while the operators still have their old
	// stable names. It adds to what that commit records. If it fails, the old state stays.
	prepare func() error
	moved   []dataflow.SplitReport // the splits that the same commit moves
}

func joinReplacements(parts []replacement) (all replacement) {
	for _, r := range parts {
		all.operators, all.moved = append(all.operators, r.operators...), append(all.moved, r.moved...)
	}
	each := func(do func(replacement) error) error {
		for _, r := range parts {
			if err := do(r); err != nil {
				return err
			}
		}
		return nil
	}
	all.entries = func(put committed.RecordFunc) error { return each(func(r replacement) error { return r.entries(put) }) }
	all.prepare = func() error { return each(func(r replacement) error { return r.prepare() }) }
	return all
}

// replaceState writes new state beside the old, and switches to it with one commit; see committed.Switch. That commit
// records the present file, so parts must replace all state that the file cannot use as it is. The caller should then
// call DeleteUnused.
func (s store) replaceState(ctx context.Context, parts ...replacement) error {
	r := joinReplacements(parts)
	next, err := s.commits.Last.BeginSwitch(r.operators)
	if err != nil {
		return err
	}
	return s.write(ctx, func(put committed.RecordFunc) error {
		if err := s.deleteKeysOf(ctx, next.Abandoned, put); err != nil {
			return err
		}
		next.Deleted()
		if err := r.entries(statestore.Rename(next.Names, put)); err != nil {
			return err
		}
		if err := r.prepare(); err != nil {
			return err
		}
		if err := next.Finish(s.commits.Txn.Log); err != nil {
			return err
		}
		return s.commits.CommitState(ctx, r.moved...)
	})
}

// write calls do with a writer to the changelog, which commits whenever an epoch is full. do must commit the rest.
func (s store) write(ctx context.Context, do func(put committed.RecordFunc) error) (err error) {
	put := s.commits.StateWriter(ctx)
	if s.commits.AtLeastOnce { // without transactions, records are visible at once, so first commit their names as dropped
		err = s.commits.CommitState(ctx)
	}
	if err == nil {
		err = do(put)
	}
	if err != nil && s.commits.TimedOut() {
		s.commits.Txn.Shrink(s.commits.Txn.Written())
		return fmt.Errorf("%w: writing the state exceeded the transaction timeout: %v", connectors.ErrTransient, err)
	}
	return err
}

// rebuilt returns the replacement that gives the planned operators the state which the backfill has computed.
func (s store) rebuilt(planned *backfillPlan, backfill *shard.Shard, accepted bool, moved []dataflow.SplitReport) replacement {
	graph, operators := planned.graph, planned.graph.operators
	computed := graph.nodesOf(operators)
	planned.reindex(backfill.Last)
	return replacement{
		operators: operators, moved: moved,
		entries: func(put committed.RecordFunc) error { return backfill.State.Entries(computed, put) },
		prepare: func() error {
			planned.record(operators, accepted)
			for _, n := range operators {
				s.commits.Last.Rebuilt(n)
				if graph.replaysStream(n) {
					s.commits.Last.Operators.Backfilled(n, backfill.Reached()[graph.node(n)].Watermark)
				}
			}
			return s.recordMisses(backfill, computed)
		},
	}
}

// commitRewind replaces all state, drops the sinks' ledgers, and moves the splits.
func (s store) commitRewind(ctx context.Context, r *rewind, backfill *shard.Shard, moved []dataflow.SplitReport) error {
	var operators []*dsl.Node
	for _, f := range s.plan.Stages {
		operators = append(operators, f.Head)
	}
	last, computed := s.commits.Last, r.backfillPlan.graph.nodesOf(r.operators)
	return s.replaceState(ctx, replacement{
		operators: operators, moved: moved,
		entries: func(put committed.RecordFunc) error { return backfill.State.Entries(computed, put) },
		prepare: func() error {
			if len(operators) > 0 {
				last.Names.Dropped = append(last.Names.Dropped, state.LedgerNode.Name)
			}
			r.recordGaps()
			r.recordArrivals()
			if r.chain != nil {
				r.recordChain()
			}
			last.EndRewind(backfill.Last, r.limit)
			if err := r.markSinks(ctx); err != nil {
				return err
			}
			last.Totals = r.recount().ApplyToTotals(s.plan.Graph, last.Totals)
			return s.recordMisses(backfill, computed)
		},
	})
}

// recordMisses makes the open epoch record what each computed operator lacks because rows failed in the backfill.
func (s store) recordMisses(backfill *shard.Shard, computed []*dsl.Node) error {
	for _, n := range computed {
		if err := s.commits.Last.Rewinds.WriteMisses(s.commits.Txn.Log, n, backfill.FailedRows().MissesOf(n, backfill.Plan.Graph, s.plan.Graph)); err != nil {
			return err
		}
	}
	return nil
}
