package join

import (
	"cmp"
	"errors"

	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
)

// lookupJoin joins a stream with the current rows of a table.
//
// All sources start together, so the first stream rows would see an empty table, or after a restart a stale table. They
// therefore wait in state until the table is loaded. Rows also wait when the burst is full, and all rows wait if the
// table can change; see HoldRows.
type lookupJoin struct {
	verb.NoHooks
	matcher
	rows     *table.Latest
	computed bool // the table's changes are inserts and retractions, not a source's raw changes
	timed    bool // the stream has event time
	waiting  *rowbuffer.Queue
	loaded   bool
	flowing  bool // the table is loaded, and no row waits
	holding  bool // see HoldRows
}

func (j *lookupJoin) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("join: opened without state")
	}
	if err := j.rows.OpenRows(ctx.State); err != nil {
		return err
	}
	if err := j.withIndex(func(x *table.Index) error { return x.Open(ctx.State) }); err != nil {
		return err
	}
	j.burst.view = ctx.State
	j.waiting, err = rowbuffer.OpenQueue(ctx.State, waitingSpace, j.schema, j.key, j.timed)
	return err
}

func (j *lookupJoin) Process(input int, b *columnar.Batch, out operators.Output) error {
	switch {
	case input != j.stream && j.computed:
		return j.applyTableChanges(b, j.rows.ApplyComputed)
	case input != j.stream:
		return j.applyTableChanges(b, func(b *columnar.Batch) error { return j.rows.Process(0, b, out) })
	case !j.flowing:
		return j.waiting.Add(b)
	}
	n, err := j.join(b, out)
	if j.flowing = n == b.Len(); j.flowing || err != nil {
		return err
	}
	return j.waiting.Add(rowsFrom(b, n))
}

// TableLoaded implements operator.TableLoader.
func (j *lookupJoin) TableLoaded(out operators.Output) error {
	j.loaded = true
	return j.drain(out)
}

// Watermark first joins the waiting rows if it can, so that the watermark does not overtake them.
func (j *lookupJoin) Watermark(_ int64, out operators.Output) error { return j.drain(out) }

func (j *lookupJoin) drain(out operators.Output) error {
	if !j.loaded || j.flowing || j.holding {
		return nil
	}
	err := j.waiting.DrainWhile(func(b *columnar.Batch) (int, error) { return j.join(b, out) })
	j.flowing = err == nil // between steps, new rows queue behind the others
	return err
}

// HoldRows makes all stream rows wait for JoinHeld. The engine calls it if the table can be behind the stream.
func (j *lookupJoin) HoldRows() { j.holding = true }

// HeldRows returns the position of the queue's end, and whether any row waits.
func (j *lookupJoin) HeldRows() (end int64, waiting bool) { return j.waiting.End(), !j.waiting.Empty() }

// JoinHeld joins the waiting rows before end, a position that HeldRows has returned.
func (j *lookupJoin) JoinHeld(end int64, out operators.Output) error {
	if j.waiting.Empty() {
		return nil
	}
	return j.waiting.DrainBefore(end, func(b *columnar.Batch) (int, error) { return j.join(b, out) })
}

// Complete implements operator.Completer.
func (j *lookupJoin) Complete(reading int64) error { return j.afterSnapshot(j.rows.Complete(reading)) }

// Merge implements operator.Merger.
func (j *lookupJoin) Merge(reading int64) error { return j.afterSnapshot(j.rows.Merge(reading)) }

// afterSnapshot indexes the rows of a snapshot. err is the result of applying the snapshot, and is returned if it is
// not nil.
func (j *lookupJoin) afterSnapshot(err error) error {
	if err != nil {
		return err
	}
	return j.withIndex((*table.Index).Refresh)
}

// Truncate implements operator.Truncater.
func (j *lookupJoin) Truncate(at int64) error { return j.rows.Truncate(at) }

// Reread implements operator.Rereader.
func (j *lookupJoin) Reread(at int64, step *reread.Step, inSource func(string) string) error {
	return j.rows.Reread(at, step, inSource)
}

// TableWatermark implements operator.TableWatcher.
func (j *lookupJoin) TableWatermark(t int64, out operators.Output) error {
	if j.computed {
		return nil
	}
	return j.rows.Watermark(t, out)
}

// EmitsAtBarrier tells the engine whether FlushEpoch may have results.
func (j *lookupJoin) EmitsAtBarrier() bool { return j.burst.full() }

// FlushEpoch implements operators.EpochFlusher.
func (j *lookupJoin) FlushEpoch(out operators.Output) (err error) {
	if j.index != nil {
		if err = j.drain(out); err != nil && !errors.Is(err, operators.ErrUnfinished) {
			return err
		}
	}
	j.burst.bytes = 0
	return cmp.Or(j.withIndex((*table.Index).Flush), j.waiting.Flush(), err)
}

func (j *lookupJoin) Close() error { return j.rows.Close() }
