package dataflow

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/reread"
)

// This file handles what the changes of a database need: whole transactions, TRUNCATE, and tables that are read again.

// transactionWait is how long a barrier waits for the rest of a source's transaction: one second.
const transactionWait = time.Second

// finishTransaction reads to the end of the transaction that a barrier would cut. It gives up after transactionWait, or when
// the epoch is full. It also gives up rather than wait for another split, since that split has stopped at the barrier.
func (s *splitTask) finishTransaction(ctx context.Context) error {
	for s.reading.open && !s.ended.Load() {
		if err := cmp.Or(s.step(ctx, ctx), context.Cause(ctx)); err != nil {
			return err
		}
	}
	within := func() bool { return s.partial || s.truncation != nil }
	if !within() || s.distributed && s.truncation != nil { // other shards learn of a truncation only with the barrier
		return nil
	}
	readCtx, cancel := context.WithTimeout(ctx, transactionWait)
	defer cancel()
	s.barrierWaits = true
	defer func() { s.barrierWaits = false }()
	for within() && !s.ended.Load() && readCtx.Err() == nil && !s.exhausted() && !s.paused() {
		if err := s.step(ctx, readCtx); err != nil || s.pending != nil {
			return err
		}
	}
	return nil
}

// awaitTruncation empties the split's table for a read that asks for it, and reports false if ctx ends first.
//
// A large table takes several epochs. Those epochs commit the position before the read, and no row of the read is delivered
// meanwhile. So after a crash the table is simply emptied again, and no operator has to tell older rows from newer rows.
func (s *splitTask) awaitTruncation(ctx context.Context, rd *connectors.Read) (bool, error) {
	if err := s.beginTruncation(rd); err != nil {
		return false, err
	}
	s.chain.stopwatch.Set(stopwatch.Blocked)
	defer s.chain.stopwatch.Set(stopwatch.Busy)
	select {
	case <-s.truncation.Done():
	case <-ctx.Done():
		return false, nil
	}
	s.time.EndTruncation(s.truncatedAt)
	return true, nil
}

// beginTruncation asks the tasks to empty the split's table, unless it has asked already.
func (s *splitTask) beginTruncation(rd *connectors.Read) error {
	if s.truncation != nil {
		return nil
	}
	s.truncatedAt = s.time.BeginTruncation(rd.TruncatedAt)
	step := rd.Reread
	if step != nil && s.node.EventTime != nil { // a new row can have an earlier time than the old row, and would not replace it
		step = new(*step)
		step.Ends = step.Begins
	}
	s.truncation = exchange.NewTruncation(rd.TruncatedAt, step)
	s.truncation.At = s.truncatedAt.At
	s.requestBarrier()
	return s.chain.truncate(s.node, s.truncation)
}

// addTruncation queues a truncation. The partitions of a topic can ask for sweeps at the same time. Any other request
// replaces the one that waits, and so does a sweep that a shard asks for again.
func (s *steps) addTruncation(t *exchange.Truncation) {
	sweepID := func(t *exchange.Truncation) uint64 {
		if t.Step == nil || t.Step.Sweep == nil {
			return 0
		}
		return t.Step.Sweep.ID
	}
	if i := slices.IndexFunc(s.truncations, func(o *exchange.Truncation) bool { return sweepID(o) == sweepID(t) }); i >= 0 {
		s.truncations[i] = t
	} else {
		s.truncations = append(s.truncations, t)
	}
}

// truncate takes the next step of the task's first truncation.
func (t *task) truncate() (err error) {
	s := &t.steps
	at, step := s.truncations[0].TimeFor(t.node), s.truncations[0].Step
	truncater, truncates := t.op.(operator.Truncater)
	holder, rereads := t.op.(operator.Rereader)
	apply := func(step *reread.Step) error {
		return t.try(timeCall{kind: truncateCall}, func() error {
			if step == nil {
				return truncater.Truncate(at)
			}
			return holder.Reread(at, step, t.inSource)
		})
	}
	switch {
	case step == nil && !truncates:
		return fmt.Errorf("operator %s: its table was truncated, but the operator type %s does not implement operator.Truncater", t.node.Name, t.node.Verb)
	case step != nil && !rereads:
		return fmt.Errorf("operator %s: its table is read again after a migration, which the operator type %s cannot follow; run with --rebuild-state and the name of the table's source", t.node.Name, t.node.Verb)
	case step != nil && step.Sweep != nil:
		err = t.sweep(step, apply)
	case !s.emptied || !reflect.DeepEqual(step, s.lastStep): // shards ask until all have finished, so starting over would never end
		err = apply(step)
	}
	if err != nil || s.spent {
		return err
	}
	s.truncations[0].Finish()
	s.truncations = slices.Delete(s.truncations, 0, 1)
	s.emptied, s.lastStep = true, step
	return nil
}

// inSource returns the source's name for a column of the table that the task stores.
func (t *task) inSource(column string) string {
	if input := slices.Index(t.node.Op.Changes, true); input >= 0 {
		return t.node.SourceColumn(input, column)
	}
	return column
}
