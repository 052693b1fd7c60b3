package aggregate

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// finalColumn is true for an early result that can no longer change.
const finalColumn = "final"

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

// early emits the results of open windows as a table by key and window.
//
// Emitted rows are kept in state so that they can be retracted. A tumbling window retracts
// its own previous row. A session retracts all rows that start within it, because new input
// can merge sessions or move a start earlier. Each input row belongs to one session, so
// each emitted row is retracted once.
type early struct {
	windowState
	keys    int // number of leading key columns
	emitted *statestore.View

	now      columnar.Batch // results that are not compared yet
	cols     []*columnar.Buffer
	contexts columnar.Traces
	others   []int // columns that are not in the key
	pending  []earlyResult
	groups   []byte // their keys
	text     table.Encoded
	out      table.Changes

	changed   []statestore.Changed
	slot      [1]statestore.Slot
	key       []byte
	old       [][2][]byte // keys and values of previously emitted rows
	oldKeys   []*columnar.Buffer
	oldOthers []*columnar.Buffer
}

// earlyResult is a row of early.now.
type earlyResult struct {
	partition   int32
	key         int // where the group's key ends in early.groups
	first, last int64
	final       bool
	cause       error // why the result failed
}

// emittedSpace is the state namespace of emitted rows.
const emittedSpace = 0

func newEarly(output *columnar.Schema, keys int, state windowState) *early {
	e := &early{windowState: state, keys: keys, now: columnar.Batch{Schema: output}, out: table.NewChanges(output),
		cols: verb.NewBuffers(output.Columns), others: verb.AllColumns(output)[keys:]}
	e.oldKeys, e.oldOthers = e.out.Cols[:keys], e.out.Cols[keys:]
	return e
}

func (e *early) open(v *statestore.View) error {
	e.emitted = v
	return nil
}

// advance emits the tumbling windows that are final at a watermark.
func (e *early) advance(watermark int64, out operators.Output, c *resultEmitter) error {
	for {
		label, found := e.panes.rows.First()
		if !found || !e.windows.Due(label, watermark) {
			return e.flush(out)
		}
		table := e.panes.rows.At(label)
		start, end := e.windows.Bounds(label)
		for _, s := range c.sorter.Sort(table) {
			e.trace(e.traces.Of(label, table, s))
			if err := e.add(table, s, earlyResult{first: start, last: start, final: true}, end, out); err != nil {
				return err
			}
		}
		e.panes.drop(label)
		e.traces.Drop(label)
	}
}

// emitChanges emits the open tumbling windows that changed in this epoch.
func (e *early) emitChanges(out operators.Output) error {
	for _, label := range e.panes.rows.Namespaces(nil) {
		table := e.panes.rows.At(label)
		_, e.changed = table.Changed(e.changed[:0])
		start, end := e.windows.Bounds(label)
		for _, c := range e.changed {
			e.trace(e.traces.Of(label, table, c.Is))
			if err := e.add(table, c.Is, earlyResult{first: start, last: start}, end, out); err != nil {
				return err
			}
		}
	}
	return e.flush(out)
}

// trace sets the trace context of the result that is added next.
func (e *early) trace(context []byte) { e.contexts.Add(len(e.pending), context) }

// add computes and queues the result in slot s, for a window that ends at end.
func (e *early) add(t *statestore.Table, s statestore.Slot, r earlyResult, end int64, out operators.Output) error {
	from := len(e.groups)
	e.groups = t.Key(e.groups, s)
	r.partition, r.key = t.Partition(s), len(e.groups)
	if err := columnar.DecodeKey(e.groups[from:], e.cols[:e.keys]); err != nil {
		return fmt.Errorf("aggregate: the key %x of a window: %w", e.groups[from:], err)
	}
	e.cols[e.keys].AppendInt64(r.first)
	e.cols[e.keys+1].AppendInt64(end)
	e.slot[0] = s
	for i, acc := range e.accs {
		column := e.keys + 2 + i
		acc.Emit(t, e.slot[:], e.cols[column], func(_ int, cause error) {
			r.cause = fmt.Errorf("%s: %w", e.now.Schema.Columns[column].Name, cause)
		})
	}
	e.cols[len(e.cols)-1].AppendBool(r.final)
	if e.pending = append(e.pending, r); len(e.pending) < verb.ResultBatch {
		return nil
	}
	return e.flush(out)
}

// flush compares the results with the rows emitted earlier, and emits the difference.
func (e *early) flush(out operators.Output) error {
	if len(e.pending) == 0 {
		return nil
	}
	e.now.Cols, e.now.Rows, e.now.Traces = e.now.Cols[:0], len(e.pending), e.contexts.OrNil()
	for _, c := range e.cols {
		e.now.Cols = append(e.now.Cols, c.Array())
	}
	e.text.Of(&e.now, e.others)
	from := 0
	for i, r := range e.pending {
		if err := e.replace(int32(i), r, e.groups[from:r.key], out); err != nil {
			return err
		}
		from = r.key
	}
	e.pending, e.groups = e.pending[:0], e.groups[:0]
	e.contexts.Reset()
	for _, c := range e.cols {
		c.Reset(c.Type)
	}
	return e.out.Flush(out)
}

// replace retracts the rows that a result supersedes, then emits it.
func (e *early) replace(row int32, r earlyResult, group []byte, out operators.Output) error {
	at := len(group)
	e.key = binary.BigEndian.AppendUint64(append(e.key[:0], group...), columnar.OrderedInt64(r.first))
	upTo := binary.BigEndian.AppendUint64(slices.Clone(group), columnar.OrderedInt64(r.last)+1)
	e.old = e.old[:0]
	err := e.emitted.Scan(r.partition, emittedSpace, e.key, upTo, func(key, value []byte) bool {
		e.old = append(e.old, [2][]byte{slices.Clone(key), slices.Clone(value)})
		return true
	})
	if err != nil {
		return err
	}
	text := e.text.Key(row)
	if len(e.old) == 1 && r.cause == nil && bytes.Equal(e.old[0][0][at:], e.key[at:]) && bytes.Equal(e.old[0][1], text) {
		return nil
	}
	if err := e.out.Reserve(len(e.old)+1, out); err != nil {
		return err
	}
	e.out.Trace = e.contexts.At(row)
	for _, old := range e.old {
		e.out.Begin(true)
		if err := errors.Join(columnar.DecodeKey(group, e.oldKeys), columnar.DecodeKey(old[1], e.oldOthers)); err != nil {
			return fmt.Errorf("aggregate: decode an emitted result: %w", err)
		}
		if err := e.emitted.Delete(r.partition, emittedSpace, old[0]); err != nil {
			return err
		}
	}
	if r.cause != nil {
		out.RowError(&e.now, row, r.cause)
		return nil
	}
	e.out.Begin(false)
	for i, c := range e.out.Cols {
		c.AppendFrom(e.now.Cols[i], int(row))
	}
	if r.final {
		return nil
	}
	return e.emitted.Put(r.partition, emittedSpace, e.key, text)
}
