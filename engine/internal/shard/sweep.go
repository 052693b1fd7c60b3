package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/tablerows"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// sweepRemote writes a table to a sink with an outbox, and deletes the other keys that the target lists.
//
// The deletes go through the outbox like any row, so a replaced worker can do no harm. They precede the table's
// rows, because the target may spell a key in its own way, and such a key then passes for a stale one.
func (s *Shard) sweepRemote(ctx context.Context, sink *dsl.Node, side *dataflow.SideChain, scan func(emit func(*columnar.Batch) error) error, wrote func(rows int) error) (err error) {
	stale, held := s.State.NewBag(), s.State.NewBag()
	defer func() { err = errors.Join(err, stale.Close(), held.Close()) }()
	if err := s.listKeys(ctx, sink, stale); err != nil {
		return fmt.Errorf("sink %s: list the keys of %s: %w", sink.Name, sink.Sink.Target, err)
	}
	s.Commits.Begin()
	rows, key := tablerows.NewCopy(sink.Inputs[0][0].Schema(), held), plan.KeyColumns(sink)
	push := side.Divert(func(b *columnar.Batch) error {
		return cmp.Or(eachKey(b, key, stale.Remove), rows.Write(b, nil), rows.Committed(ctx))
	})
	if err := scan(counted(side.Push, wrote)); err != nil {
		return err
	}
	var failed error
	deletes := side.Deletes(counted(side.Write, wrote))
	err = stale.Each(nil, func(key []byte) bool {
		failed = deletes.Delete(key)
		return failed == nil
	})
	if err := cmp.Or(failed, err); err != nil {
		return err
	}
	if err := deletes.Flush(); err != nil {
		return err
	}
	return rows.Scan(counted(push, wrote))
}

// drainOutboxes delivers the rows that wait, whose keys their targets could not list yet.
func (s *Shard) drainOutboxes(ctx context.Context, b *dataflow.Builder) error {
	if err := s.commitRefresh(ctx, b); err != nil {
		return err
	}
	if err := s.Deliveries.deliverAll(ctx, b); err != nil || !s.Outboxes.Waiting() {
		return err
	}
	return ErrStopped
}

// listKeys adds the keys of a sink's target to a bag.
func (s *Shard) listKeys(ctx context.Context, sink *dsl.Node, bag *statestore.Bag) error {
	all := make([]int, len(sink.Table.Key))
	for i := range all {
		all[i] = i
	}
	return sink.Sink.Outbox.Keys(ctx, s.Connector(sink), func(b *columnar.Batch) error {
		return eachKey(b, all, func(key []byte) error { return bag.Add(key, 1) })
	})
}

func eachKey(b *columnar.Batch, columns []int, do func(key []byte) error) error {
	var keys tablerows.Encoder
	keys.Columns(b, columns, 1)
	for i := range b.Selected() {
		if err := do(keys.Key(i)); err != nil {
			return err
		}
	}
	return nil
}
