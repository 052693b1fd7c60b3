package shard

import (
	"cmp"
	"context"
	"errors"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/ledger"
	"github.com/millrace/millrace/operators/columnar"
)

// SinkEpochs lets its caller write to the sinks while no task runs. Its epochs commit no operator's state.
type SinkEpochs struct {
	*dataflow.Builder
	commits    *commit.Committer
	ledgers    *ledgers
	deliveries *Deliveries
}

// WriteToSinks lets write send rows to the sinks while no execution runs, as a refresh of a table does. write must
// commit all that it writes.
func (s *Shard) WriteToSinks(ctx context.Context, write func(SinkEpochs) error) (err error) {
	if err := s.beginLeadership(ctx); err != nil {
		return err
	}
	s.Commits.Tentative = true
	s.Commits.Begin()
	env, err := s.env()
	if err != nil {
		return err
	}
	e := SinkEpochs{dataflow.NewBuilder(ctx, env), s.Commits, s.ledgers, s.Deliveries}
	defer func() { err = errors.Join(err, e.Close()) }()
	if err := write(e); err != nil {
		return err
	}
	s.endIsolation()
	s.State.Finalize(false) // undoes what the operators did when they were opened
	return nil
}

// TableLedger returns the ledger of a table's sink, or nil.
func (e SinkEpochs) TableLedger(sink *dsl.Node) *ledger.Table { return e.ledgers.tables[sink] }

// Commit commits what has been written.
func (e SinkEpochs) Commit(ctx context.Context) error {
	if err := e.FlushSideChains(); err != nil {
		return err
	}
	if _, err := e.ledgers.write(ctx); err != nil {
		return err
	}
	return e.commits.Commit(ctx, commit.Epoch{Kind: commit.SinksOnly})
}

// Next commits, and waits for room in the outboxes. It returns ErrStopped if the run was asked to end.
func (e SinkEpochs) Next(ctx context.Context) error {
	if err := e.Commit(ctx); err != nil {
		return err
	}
	if err := e.deliveries.awaitOutboxSpace(ctx, e); err != nil || !e.deliveries.stopped(ctx) {
		e.commits.Begin()
		return err
	}
	return cmp.Or(e.deliveries.deliverAll(ctx, e), ErrStopped)
}

// Drain commits, and delivers all rows that can be. It returns ErrStopped if the run ends first.
func (e SinkEpochs) Drain(ctx context.Context) error {
	if err := e.Commit(ctx); err != nil {
		return err
	}
	if err := e.deliveries.deliverAll(ctx, e); err != nil || !e.deliveries.outboxes.Waiting() {
		return err
	}
	return ErrStopped
}

// ScanUndelivered emits the rows that Drain has left in a sink's outbox. Such rows wait for the end of a source's
// snapshot or transaction, or for the correction of a rejected row.
func (e SinkEpochs) ScanUndelivered(ctx context.Context, sink *dsl.Node, emit func(*columnar.Batch) error) error {
	return e.deliveries.outboxes.ScanUndelivered(ctx, sink, emit)
}
