package aggregate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// finalColumn is true for an early result that can no longer change.
const finalColumn = operator.FinalColumn

// onChange is the value of `emit` for early results.
const onChange = "on_change"

// checkEarly rejects windows that do not support early results.
func checkEarly(c *verb.Reader, w window.Assigner) {
	emit, fill := c.Get("emit"), c.Get("fill")
	switch {
	case w.Panes > 1:
		c.Errorf(emit.Pos, "emit", "hopping windows have no early results").Hint = "cumulative windows emit exact results at each step"
	case w.Steps != nil:
		c.Errorf(emit.Pos, "emit", "cumulative windows already emit results at each step; remove emit")
	}
	if fill.Set {
		c.Errorf(fill.Pos, "emit", "fill requires emit: on_close")
	}
}

// early implements `emit: on_change`: it emits the results of open windows as a table by key and window. It is the part
// that earlyTumbling and earlySessions share.
//
// flush stores the emitted rows in state, so that they can be retracted. A new result retracts all emitted rows of its
// key whose window starts within the result's span, because new input can merge sessions or move a start earlier. Each
// input row belongs to one session, so each emitted row is retracted once.
type early struct {
	windowState
	keys    int // number of leading key columns
	emitted *statestore.View

	now      columnar.Batch // the pending results, which are not yet compared with the emitted rows
	cols     []*columnar.Buffer
	contexts columnar.Traces
	others   []int // columns that are not in the key
	pending  []earlyResult
	groups   []byte // the keys of the pending results, concatenated
	text     table.Encoded
	out      table.Changes

	changed   []statestore.Changed
	key, upTo []byte
	old       []emittedRow
	oldText   []byte
	oldKeys   []*columnar.Buffer
	oldOthers []*columnar.Buffer
}

// earlyResult describes a row of early.now. first is the window's start. The result supersedes the emitted rows that
// start from first to last.
type earlyResult struct {
	partition   int32
	key         int // where the group's key ends in early.groups
	first, last int64
	final       bool
	cause       error // why the result failed
}

// emittedRow is an early result that is stored for its retraction. Its state key is the group's key followed by first.
type emittedRow struct {
	first uint64 // the window's start, encoded by columnar.OrderedInt64
	text  []byte // the encoded columns after the key; points into early.oldText
}

// emittedSpace is the state namespace of emitted rows.
const emittedSpace = 0

func newEarly(output *columnar.Schema, keys int, state windowState) *early {
	e := &early{windowState: state, keys: keys, now: columnar.Batch{Schema: output}, out: table.NewChanges(output),
		cols: verb.NewBuffers(output.Columns), others: verb.AllColumns(output)[keys:]}
	e.oldKeys, e.oldOthers = e.out.Cols[:keys], e.out.Cols[keys:]
	return e
}

// trace sets the trace context of the result that is added next.
func (e *early) trace(context []byte) { e.contexts.Add(len(e.pending), context) }

// add computes and queues the results in slots, which must fit the batch, for a window that ends at end.
func (e *early) add(t *statestore.Table, r earlyResult, end int64, out operators.Output, slots ...statestore.Slot) error {
	first := len(e.pending)
	for _, s := range slots {
		from := len(e.groups)
		e.groups = t.Key(e.groups, s)
		r.partition, r.key = t.Partition(s), len(e.groups)
		if err := columnar.DecodeKey(e.groups[from:], e.cols[:e.keys]); err != nil {
			return fmt.Errorf("aggregate: the key %x of a window: %w", e.groups[from:], err)
		}
		e.cols[e.keys].AppendInt64(r.first)
		e.cols[e.keys+1].AppendInt64(end)
		e.cols[len(e.cols)-1].AppendBool(r.final)
		e.pending = append(e.pending, r)
	}
	column := 0
	fail := func(j int, cause error) {
		e.pending[first+j].cause = fmt.Errorf("%s: %w", e.now.Schema.Columns[column].Name, cause)
	}
	for i, acc := range e.results {
		column = e.keys + 2 + i
		acc.Emit(t, slots, e.cols[column], fail)
	}
	if len(e.pending) < verb.ResultBatch {
		return nil
	}
	return e.flush(out)
}

// flush compares the results with the rows emitted earlier, and emits the difference.
func (e *early) flush(out operators.Output) error {
	if len(e.pending) == 0 {
		return nil
	}
	e.wrap()
	e.text.Of(&e.now, e.others)
	from := 0
	for i, r := range e.pending {
		if err := e.replace(int32(i), r, e.groups[from:r.key], out); err != nil {
			return err
		}
		from = r.key
	}
	e.reset()
	return e.out.Flush(out)
}

// fail reports a pending result that cannot be computed.
func (e *early) fail(row int32, cause error, out operators.Output) {
	out.RowError(&e.now, row, failedResult(&e.now, row, e.now.Schema.Columns[:e.keys+1], cause))
}

// wrap sets e.now to the pending results.
func (e *early) wrap() {
	e.now.Cols = e.now.Cols[:0]
	e.now.Rows = len(e.pending)
	e.now.Traces = e.contexts.OrNil()
	for _, c := range e.cols {
		e.now.Cols = append(e.now.Cols, c.Array())
	}
}

// reset discards the pending results.
func (e *early) reset() {
	e.pending, e.groups = e.pending[:0], e.groups[:0]
	e.contexts.Reset()
	for _, c := range e.cols {
		c.Reset(c.Type)
	}
}

// replace retracts the rows that a result supersedes, then emits it.
func (e *early) replace(row int32, r earlyResult, group []byte, out operators.Output) error {
	if err := e.findOld(r, group); err != nil {
		return err
	}
	first, text := columnar.OrderedInt64(r.first), e.text.Key(row)
	if len(e.old) == 1 && r.cause == nil && e.old[0].first == first && bytes.Equal(e.old[0].text, text) {
		return nil
	}
	if err := e.out.Reserve(len(e.old)+1, out); err != nil {
		return err
	}
	e.out.Trace = e.contexts.At(row)
	for _, old := range e.old {
		e.out.Begin(true)
		if err := cmp.Or(columnar.DecodeKey(group, e.oldKeys), columnar.DecodeKey(old.text, e.oldOthers)); err != nil {
			return fmt.Errorf("aggregate: decode an emitted result: %w", err)
		}
	}
	keep := r.cause == nil && !r.final
	for _, old := range e.old {
		if keep && old.first == first {
			continue
		}
		if err := e.emitted.Delete(r.partition, emittedSpace, e.emittedKey(group, old.first)); err != nil {
			return err
		}
	}
	if r.cause != nil {
		e.fail(row, r.cause, out)
		return nil
	}
	e.out.Begin(false)
	for i, c := range e.out.Cols {
		c.AppendFrom(e.now.Cols[i], int(row))
	}
	if !keep {
		return nil
	}
	return e.emitted.Put(r.partition, emittedSpace, e.emittedKey(group, first), text)
}

// findOld sets e.old to the rows that a result supersedes.
func (e *early) findOld(r earlyResult, group []byte) error {
	e.old, e.oldText = e.old[:0], e.oldText[:0]
	first := columnar.OrderedInt64(r.first)
	e.upTo = append(e.upTo[:0], e.emittedKey(group, columnar.OrderedInt64(r.last)+1)...)
	return e.emitted.Scan(r.partition, emittedSpace, e.emittedKey(group, first), e.upTo, func(key, text []byte) bool {
		e.oldText = append(e.oldText, text...)
		e.old = append(e.old, emittedRow{binary.BigEndian.Uint64(key[len(group):]), e.oldText[len(e.oldText)-len(text):]})
		return true
	})
}

// emittedKey returns the state key of an emitted row. It is valid until the next call.
func (e *early) emittedKey(group []byte, first uint64) []byte {
	e.key = binary.BigEndian.AppendUint64(append(e.key[:0], group...), first)
	return e.key
}
