package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/engine/internal/tablerows"
	"github.com/millrace/millrace/operators/columnar"
)

// staleKeys is how a refresh finds the keys that it must delete from the sink's target.
type staleKeys uint8

// The values of staleKeys.
const (
	ignoreStale staleKeys = iota // no key is stale, or the user accepts stale keys
	deleteStale                  // delete the table's keys whose rows no longer reach the sink
	sweepStale                   // list the target's keys, and delete each key that the refresh does not write
)

// refreshEpochRows limits the rows in one epoch of a refresh. It matters for a sink outside the log, whose bytes the
// transaction does not count.
const refreshEpochRows = 1 << 18

// refresh writes a whole table to its sink again after an edit, before any source is read.
type refresh struct {
	sink  *dsl.Node
	stale staleKeys
	// backfills is set if the table cannot be scanned, so that a rebuild must compute its rows first.
	backfills bool
	own       *backfillPlan   // the backfill that computes the rows; nil if the table is rebuilt anyway
	rows      *tablerows.Copy // the rows that the backfill has computed
	skips     bool            // --drop-state: the sink gets only later changes
	edit      *conversion     // set if an edit of the table's columns is the only reason to refresh
	// reopens is set if the refresh writes only the open windows, after a rewind or an edit of columns; see
	// committed.SinkRecords.Reopened.
	reopens bool
	// replacesStream is set if the sink's topic holds final windows as a stream, whose records the refresh deletes.
	replacesStream bool
}

func (r *refresh) table() *dsl.Node { return plan.PathTo(r.sink.Inputs[0][0]).Origin }

// begin makes the next epoch record that the refresh has begun, and which of the table's rows it leaves out. rebuild is
// the plan of the operators' backfill.
func (r *refresh) begin(p past, rebuild *backfillPlan) {
	if r.reopens {
		p.last.Sinks.Reopen(reopenedAs(p.last, r.sink))
		return
	}
	p.last.Fingerprints.BeginRefresh(r.sink, r.stale == sweepStale)
	if r.replacesStream {
		p.last.Fingerprints.MarkStream(r.sink)
	}
	if r.skips || r.backfills || listsRows(r.sink) {
		p.last.Provenance.SetLosses(r.sink, r.losses(p, cmp.Or(r.own, rebuild)))
	}
}

// losses returns what the target lacks after the refresh. b is the plan of the backfill that computes its rows, if any.
func (r *refresh) losses(p past, b *backfillPlan) []committed.StateLoss {
	table := r.table()
	switch {
	case r.skips:
		return []committed.StateLoss{p.last.Provenance.NewLoss(r.sink, "it has got only the later changes of "+table.Name, firstComplete(table, p.highestEventTime(table)))}
	case r.own != nil && !plan.Windowed(table) && len(b.gapsOf(table)) > 0:
		loss := lossOf(p.last, r.sink, table, b.gapsOf(table))
		loss.Accepted = true
		return []committed.StateLoss{loss}
	case !r.backfills || b.spared[table] == nil:
		return nil
	}
	cause := "earlier windows could not be computed again"
	if gaps := b.allGapsOf(table); len(gaps) > 0 {
		cause += ": " + causeOf(gaps)
	}
	loss := p.last.Provenance.NewLoss(r.sink, cause, b.spared[table].Before())
	loss.Final = true
	if r.edit == nil {
		return []committed.StateLoss{loss}
	}
	losses := p.last.Provenance.Losses(r.sink) // the other columns of spared windows stay correct
	if loss.Columns = r.edit.columns(); loss.Columns != nil {
		losses = append(losses, loss)
	}
	return losses
}

// reopenedAs returns the name of a sink's target in committed.SinkRecords.Reopened.
func reopenedAs(last *committed.Epoch, sink *dsl.Node) string {
	return cmp.Or(sink.Sink.Topic, last.Names.TargetID(sink))
}

// reopen adds the refreshes of open windows that a rewind or an earlier run has left to do. It skips a sink that
// another refresh gives all rows of its table.
func (w *Work) reopen(s *shard.Shard) {
	var left []string
	for _, n := range s.Plan.TableSinks() {
		computed := slices.ContainsFunc(w.refreshes, func(r *refresh) bool { return r.sink == n && (r.backfills || listsRows(n)) })
		if !slices.Contains(s.Last.Sinks.Reopened, reopenedAs(s.Last, n)) || computed {
			continue
		}
		left = append(left, reopenedAs(s.Last, n))
		if !slices.ContainsFunc(w.refreshes, func(r *refresh) bool { return r.sink == n && r.reopens }) {
			r := &refresh{sink: n, reopens: true}
			if sweepsOpenWindows(s.Plan, n) {
				r.stale = sweepStale
			}
			w.refreshes = append(w.refreshes, r)
		}
	}
	s.Last.Sinks.Reopened = left
}

// Refresh runs the refreshes that are left. It returns shard.ErrStopped if the run was asked to end.
func (w *Work) Refresh(ctx context.Context, s *shard.Shard) error {
	for ; len(w.refreshes) > 0; w.refreshes = w.refreshes[1:] {
		r := &refresher{refresh: w.refreshes[0], store: storeOf(s), env: s.Connector}
		s.Logger.Info("writing a table to its sink again", "sink", r.sink.Name)
		if err := s.WriteToSinks(ctx, func(e shard.SinkEpochs) error { return r.run(ctx, e) }); err != nil {
			return err
		}
	}
	w.Close()
	return nil
}

// refresher passes the rows of a table along the path to one of its sinks, in as many epochs as the rows need. These
// epochs commit no operator state, so an interrupted refresh can simply begin again.
type refresher struct {
	*refresh
	store
	env     func(*dsl.Node) connectors.Env
	epochs  shard.SinkEpochs
	written int // rows of the open epoch
}

func (r *refresher) run(ctx context.Context, epochs shard.SinkEpochs) error {
	r.epochs = epochs
	if r.commits.Last.Fingerprints.HoldsStream(r.sink) {
		if err := r.log.ReplaceStream(ctx, r.sink.Sink.Topic); err != nil {
			return fmt.Errorf("sink %s: replace its final results: %w", r.sink.Name, err)
		}
	}
	began, err := r.log.MarkEnd(ctx, r.sink)
	if err != nil {
		return err
	}
	if err := r.write(ctx); err != nil {
		return err
	}
	if r.reopens {
		return r.endReopening(ctx)
	}
	r.commits.Last.Fingerprints.EndRefresh(r.sink)
	before := r.commits.Last.Sinks.Refreshes
	if began != nil && (r.rows != nil || listsRows(r.sink)) {
		r.commits.Last.Sinks.Refreshed(r.sink, *began)
	}
	if err = epochs.Commit(ctx); err != nil {
		r.commits.Last.Sinks.Refreshes = before
		r.commits.Last.Fingerprints.BeginRefresh(r.sink, r.stale == sweepStale)
	}
	return err
}

func (r *refresher) endReopening(ctx context.Context) error {
	last := r.commits.Last
	was := last.Sinks.Reopened
	last.Sinks.Reopened = slices.DeleteFunc(slices.Clone(was), func(target string) bool { return target == reopenedAs(last, r.sink) })
	err := r.epochs.Commit(ctx)
	if err != nil {
		last.Sinks.Reopened = was
	}
	return err
}

func (r *refresher) write(ctx context.Context) error {
	side, err := r.epochs.SideChain(r.sink)
	if err != nil {
		return err
	}
	side.SetWatermarkHeader(r.plan.RefreshHeader(r.sink))
	push := side.Push
	if r.stale == deleteStale {
		push = side.Deleting()
	}
	if provisional := r.epochs.TableLedger(r.sink); provisional != nil && r.stale == deleteStale {
		if err := provisional.Withdraw(r.counted(ctx, side.Write)); err != nil {
			return err
		}
	} else if provisional != nil {
		provisional.Forget()
	}
	switch {
	case r.stale != sweepStale:
		return r.scan(r.counted(ctx, push))
	case r.sink.Sink.Outbox == nil:
		return r.sweepTopic(ctx, side)
	}
	return r.sweepRemote(ctx, side)
}

func (r *refresher) scan(emit func(*columnar.Batch) error) error {
	if r.rows != nil {
		return r.rows.Scan(emit)
	}
	if plan.DropsFinalWindows(r.table()) {
		emit = withoutSpared(r.commits.Last, r.table(), emit)
	} else if r.reopens {
		return dataflow.ScanOpenWindows(r.state, r.table(), withoutSpared(r.commits.Last, r.table(), emit))
	}
	return dataflow.ScanTable(r.state, r.table(), emit)
}

// counted returns a function that calls write, and then count.
func (r *refresher) counted(ctx context.Context, write func(*columnar.Batch) error) func(*columnar.Batch) error {
	return func(b *columnar.Batch) error {
		if err := write(b); err != nil {
			return err
		}
		return r.count(ctx, b.Len())
	}
}

// count adds rows to the open epoch's total, and begins the next epoch if the open epoch is full.
func (r *refresher) count(ctx context.Context, rows int) error {
	if r.written += rows; r.written < refreshEpochRows && !r.commits.Txn.Full() {
		return nil
	}
	r.written = 0
	return r.epochs.Next(ctx)
}
