package dataflow

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/ledger"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/preview"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

// Sink is a staged or after-commit sink. All chains share it, and it survives aborts.
type Sink struct {
	Node   *dsl.Node
	staged connectors.StagedSink
	After  connectors.AfterCommitSink

	mu sync.Mutex // serializes calls; the writers of a ConcurrentSink bypass it
}

// Sinks holds the sinks that are not part of the log's transaction.
type Sinks map[*dsl.Node]*Sink

// OpenSinks opens the Sinks of a graph.
func OpenSinks(g *dsl.Graph, env func(*dsl.Node) connectors.Env) (Sinks, error) {
	sinks := Sinks{}
	for _, n := range g.Nodes {
		if n.Kind != dsl.Sink || n.Sink.Log != nil || n.Sink.Outbox != nil {
			continue
		}
		s := &Sink{Node: n}
		var err error
		if n.Sink.Staged != nil {
			s.staged, err = n.Sink.Staged(env(n))
		} else {
			s.After, err = n.Sink.AfterCommit(env(n))
		}
		if err != nil {
			sinks.Close()
			return nil, fmt.Errorf("open sink %s: %w", n.Name, err)
		}
		sinks[n] = s
	}
	return sinks, nil
}

// Close closes all sinks, and returns the first error.
func (sinks Sinks) Close() error {
	var first error
	for n, s := range sinks {
		var err error
		if s.staged != nil {
			err = s.staged.Close()
		} else {
			err = s.After.Close()
		}
		if err != nil && first == nil {
			first = fmt.Errorf("close sink %s: %w", n.Name, err)
		}
	}
	return first
}

func (s *Sink) write(b *columnar.Batch, rowError func(int32, error)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.staged != nil {
		return s.staged.Write(b, rowError)
	}
	return s.After.Write(b, rowError)
}

// EarlierResults asks a connector.AppendingSink. Any other sink has none.
func (s *Sink) EarlierResults() (target, remedy string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if appending, ok := s.staged.(connector.AppendingSink); ok {
		return appending.EarlierResults()
	}
	return "", "", nil
}

// Recover resets the sink to the last committed epoch.
func (s *Sink) Recover(ctx context.Context, last []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.After != nil {
		s.After.Aborted()
		return nil
	}
	if err := s.staged.Recover(ctx, last); err != nil {
		return fmt.Errorf("recover sink %s: %w", s.Node.Name, err)
	}
	return nil
}

// Prepare makes a staged sink's rows durable; the handle goes into the epoch.
func (s *Sink) Prepare(ctx context.Context, number uint64) ([]byte, error) {
	if s.staged == nil {
		return nil, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	handle, err := s.staged.Prepare(ctx, number)
	if err != nil {
		return nil, fmt.Errorf("prepare sink %s: %w", s.Node.Name, err)
	}
	return handle, nil
}

// Commit makes the epoch's rows visible.
func (s *Sink) Commit(ctx context.Context, handle []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	switch {
	case s.After != nil:
		err = s.After.Committed(ctx)
	case handle != nil:
		err = s.staged.Commit(ctx, handle)
	}
	if err != nil {
		return fmt.Errorf("commit sink %s: %w", s.Node.Name, err)
	}
	return nil
}

// sinkInput feeds a sink from one chain. Its rows wait until the previous epoch has committed.
type sinkInput struct {
	node  *dsl.Node
	stats *monitor.Node
	gate  *gate
	fails *failureSink

	hasOutput *outputFlag
	sinkProgress

	timer   *stopwatch.Timer
	results *monitor.Sampler
	spans   *spans.Task
	failed  []int32 // rows of the current batch that the sink rejected
	recent  []int32 // rows of the current batch that are within max_age

	table        *tableRows // nil for a stream
	streamLedger *ledger.Stream
	tableLedger  *ledger.Table
	holdsTable   bool        // see plan.Plan.HoldsTable
	provisional  func() bool // see Env.Provisional; nil if the rows never are

	log   connectors.LogSink // this chain's own instance
	out   Writer
	write func(*columnar.Batch, func(int32, error)) error // used if log is nil
}

func (s *sinkInput) Push(b *columnar.Batch) error {
	defer s.timer.Enter().Resume()
	if err := s.gate.pass(); err != nil {
		return err
	}
	b, err := s.rowsToWrite(s.table.withoutUnchanged(b))
	if err != nil {
		return fmt.Errorf("sink %s: %w", s.node.Name, err)
	}
	b = s.withoutOldRows(b) // after the ledger, which would take a provisional row that is not repeated for outdated
	if b.Len() == 0 {
		return nil
	}
	if s.table == nil && s.provisional != nil && s.provisional() { // the sink could not take the rows back
		s.stats.HeldBack.Add(int64(b.Len()))
		return nil
	}
	return s.send(b)
}

// rowsToWrite returns the rows of b that the sink lacks. The ledger filters out the rows that the sink already got in an
// end-of-input flush.
func (s *sinkInput) rowsToWrite(b *columnar.Batch) (*columnar.Batch, error) {
	switch {
	case s.streamLedger != nil && b.Schema == dsl.ErrorSchema:
		fresh, err := s.streamLedger.Filter(withoutRecords(b))
		if err != nil {
			return nil, err
		}
		return b.Select(slices.Collect(fresh.Selected())), nil
	case s.streamLedger != nil:
		return s.streamLedger.Filter(b)
	case s.holdsTable:
		return b.Select(nil), s.tableLedger.Hold(s.table.upserts(b))
	case s.tableLedger != nil:
		return s.tableLedger.Filter(b, s.table.upserts(b))
	case s.table != nil:
		return s.table.upserts(b), nil
	}
	return b, nil
}

// send writes and counts rows.
func (s *sinkInput) send(b *columnar.Batch) error {
	s.stats.In.Add(dbcopy.CountRows(b))
	if err := s.deliver(s.table.withChangeColumn(b)); err != nil {
		return fmt.Errorf("sink %s: %w", s.node.Name, err)
	}
	s.observe(b)
	s.recordNewest(b)
	s.hasOutput.raise()
	return nil
}

// deliver writes b and sets s.failed.
func (s *sinkInput) deliver(b *columnar.Batch) error {
	s.failed = s.failed[:0]
	rowError := func(row int32, err error) {
		s.failed = append(s.failed, row)
		s.fails.row(s.node, b, row, err)
	}
	switch {
	case s.log == nil:
		return s.write(b, rowError)
	case b.Schema == dsl.ErrorSchema:
		return writeErrors(s.log, s.out, b, rowError, func(b *columnar.Batch, row int32, err error) { s.fails.row(s.node, b, row, err) })
	}
	if err := s.beforeWrite(); err != nil {
		return err
	}
	if sink, ok := s.log.(connector.KeyKeepingSink); ok && plan.KeepsKeys(s.node) {
		sink.KeepKeys(s.chain.forwarding.keys)
	}
	return s.log.Write(b, s.out, rowError)
}

// observe measures and samples the rows of b that the sink accepted.
func (s *sinkInput) observe(b *columnar.Batch) {
	if len(s.failed) > 0 {
		slices.Sort(s.failed)
		b = b.Select(slices.DeleteFunc(slices.Collect(b.Selected()), func(row int32) bool {
			_, failed := slices.BinarySearch(s.failed, row)
			return failed
		}))
	}
	if s.results != nil {
		s.results.Offer(b)
	}
	s.spans.Wrote(s.node, b)
	if s.log == nil {
		s.stats.RecordBytes.Add(int64(preview.Size(b)))
		return
	}
	s.stats.RecordBytes.Add(s.out.TakeAppended())
}

// writeErrors writes error rows. If one is too large for the topic, it is tried again without the column `row`, which the
// column `raw` makes up for, and then with truncated fields. shrunkError takes the place of rowError for such a row.
func writeErrors(log connectors.LogSink, out Writer, b *columnar.Batch, rowError func(int32, error), shrunkError func(*columnar.Batch, int32, error)) error {
	for _, shrink := range []func(*columnar.Batch, []int32) *columnar.Batch{withoutRow, shortErrors} {
		var large []int32
		err := log.Write(b, out, func(row int32, err error) {
			if out.TooLarge(err) {
				large = append(large, row)
				return
			}
			rowError(row, err)
		})
		if err != nil || large == nil {
			return err
		}
		slices.Sort(large)
		b = shrink(b, large)
		rowError = func(row int32, err error) { shrunkError(b, row, err) }
	}
	return log.Write(b, out, rowError)
}

// gate holds back a chain's output until the previous epoch has committed. The chain can keep
// reading and computing meanwhile.
type gate struct {
	ctx       context.Context // the execution's
	prev      *Epoch          // the epoch to wait for; nil if the gate is open
	stopwatch *stopwatch.Task
}

// open reports whether pass would return immediately.
func (g *gate) open() bool { return g.prev == nil || g.prev.committed() }

// pass blocks until the previous epoch has committed. It fails if the execution ends first.
func (g *gate) pass() error {
	if g.prev == nil {
		return nil
	}
	g.stopwatch.Set(stopwatch.Blocked)
	defer g.stopwatch.Set(stopwatch.Busy)
	if err := g.prev.wait(g.ctx); err != nil {
		return err
	}
	g.prev = nil
	return nil
}
