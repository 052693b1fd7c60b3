package aggregate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// earlyTumbling emits the results of open tumbling windows.
//
// Every epoch emits the keys that it changed, so the row to retract is the result of a key's state before the epoch.
// The state store's undo list has that state, so the emitted rows need not be stored.
//
// That does not hold for a window that was open before the pipeline had early results, or before undoVersion, or whose
// bounds have changed with the time zone data. Such a window stores its emitted rows, as sessions do. To tell the two
// kinds apart, a window that uses the undo list stores a mark in each state partition that holds keys of the window.
type earlyTumbling struct {
	early
	sources map[int64][]retractFrom // by label and state partition; for open windows that outlived an epoch

	rows, stored []statestore.Changed
	changeAt     []int32 // by slot: its index in early.changed, plus one
	slots        []statestore.Slot
	old          []int32        // by pending result: its earlier row in the computed columns, or -1
	keyRows      []int32        // by row of the output: its row in the key and window columns
	valueRows    []int32        // by row of the output: its row in the computed columns
	values       columnar.Batch // the computed columns
}

func newEarlyTumbling(output *columnar.Schema, keys int, state windowState) *earlyTumbling {
	computed := &columnar.Schema{Columns: output.Columns[keys+2 : len(output.Columns)-1]}
	return &earlyTumbling{early: *newEarly(output, keys, state), values: columnar.Batch{Schema: computed}}
}

// retractFrom is the source of the rows to retract, for the keys of one window and state partition.
type retractFrom uint8

const (
	unmarked retractFrom = iota // no key has outlived an epoch
	fromUndo
	fromStored
)

func (e *earlyTumbling) open(v *statestore.View) error {
	e.emitted, e.sources = v, map[int64][]retractFrom{}
	for _, label := range e.panes.rows.Namespaces(nil) {
		if err := e.readMarks(label); err != nil {
			return err
		}
	}
	return nil
}

// readMarks sets the sources of an open window, and deletes its outdated marks.
func (e *earlyTumbling) readMarks(label int64) error {
	sources := e.sourcesOf(label)
	var others []int32
	for _, p := range e.emitted.Partitions() {
		mark, err := e.emitted.Get(p, emittedSpace, markKey(label))
		if err != nil {
			return err
		}
		if bytes.Equal(mark, e.mark(label)) {
			sources[p] = fromUndo
		} else {
			others = append(others, p)
		}
	}
	stored, err := partitionsIn(e.panes.rows.At(label), others)
	if err != nil {
		return err
	}
	for _, p := range stored {
		sources[p] = fromStored
		if err := e.emitted.Delete(p, emittedSpace, markKey(label)); err != nil {
			return err
		}
	}
	return nil
}

func (e *earlyTumbling) sourcesOf(label int64) []retractFrom {
	if e.sources[label] == nil {
		e.sources[label] = make([]retractFrom, slices.Max(e.emitted.Partitions())+1)
	}
	return e.sources[label]
}

// markTag is the first byte of a mark's key. No group's key begins with it.
const markTag = 0xff

// markKey returns the key of a window's mark. No key of an emitted row is like it.
func markKey(label int64) []byte {
	return binary.BigEndian.AppendUint64([]byte{markTag}, columnar.OrderedInt64(label))
}

// mark returns the value of a window's mark: its bounds.
func (e *earlyTumbling) mark(label int64) []byte {
	start, end := e.windows.Bounds(label)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(start)), uint64(end))
}

// advance emits the windows that are final at a watermark.
func (e *earlyTumbling) advance(watermark int64, out operators.Output, _ *resultEmitter) error {
	err := e.closeDue(watermark, e.panes.rows.First, func(label int64) error { return e.close(label, out) })
	if err != nil && !errors.Is(err, operators.ErrUnfinished) {
		return err
	}
	return cmp.Or(e.out.Flush(out), err)
}

// close emits a window's final rows in key order, and drops it with its marks.
func (e *earlyTumbling) close(label int64, out operators.Output) error {
	groups := e.panes.rows.At(label)
	var was *statestore.Table
	was, e.changed = groups.Changed(e.changed[:0])
	e.changeAt = e.changeAt[:0]
	if len(e.changed) > 0 {
		e.changeAt = append(e.changeAt, make([]int32, len(groups.Words()))...)
	}
	for i, c := range e.changed {
		e.changeAt[c.Is] = int32(i) + 1
	}
	err := e.closing.walk(label, 0, groups, func(t *statestore.Table, slots []statestore.Slot) error {
		e.rows = e.rows[:0]
		for _, s := range slots {
			e.rows = append(e.rows, e.changeOf(groups, t, s))
		}
		return e.emit(label, t, was, e.rows, true, out)
	})
	if err != nil {
		return err
	}
	e.panes.drop(label)
	for p, source := range e.sources[label] {
		if source != fromUndo {
			continue
		}
		if err := e.emitted.Delete(int32(p), emittedSpace, markKey(label)); err != nil {
			return err
		}
	}
	delete(e.sources, label)
	return nil
}

// changeOf returns how this epoch changed the key in a slot of t, which is groups or a page of it.
func (e *earlyTumbling) changeOf(groups, t *statestore.Table, s statestore.Slot) statestore.Changed {
	own, cached := s, len(e.changed) > 0
	if cached && t != groups {
		e.key = t.Key(e.key[:0], s)
		own, cached = groups.Cached(t.Partition(s), e.key)
	}
	if !cached || e.changeAt[own] == 0 {
		return statestore.Changed{Is: s, WasLive: true}
	}
	c := e.changed[e.changeAt[own]-1]
	c.Is = s
	return c
}

// emitChanges emits the open windows that changed in this epoch.
func (e *earlyTumbling) emitChanges(out operators.Output) error {
	for _, label := range e.panes.rows.Namespaces(nil) {
		t, sources := e.panes.rows.At(label), e.sourcesOf(label)
		var was *statestore.Table
		was, e.changed = t.Changed(e.changed[:0])
		if e.closing.bookmarks[label] != nil { // the window is half-closed: some keys have emitted their final rows
			e.changed = slices.DeleteFunc(e.changed, func(c statestore.Changed) bool { return e.closing.visited(label, 0, t, c.Is) })
		}
		for _, c := range e.changed {
			if p := t.Partition(c.Is); sources[p] == unmarked {
				sources[p] = fromUndo
				if err := e.emitted.Put(p, emittedSpace, markKey(label), e.mark(label)); err != nil {
					return err
				}
			}
		}
		if err := e.emit(label, t, was, e.changed, false, out); err != nil {
			return err
		}
	}
	return e.out.Flush(out)
}

// emit replaces the results of some keys of a window. A row without Was has not changed in this epoch.
func (e *earlyTumbling) emit(label int64, t, was *statestore.Table, rows []statestore.Changed, final bool, out operators.Output) error {
	sources := e.sources[label]
	if slices.Contains(sources, fromStored) {
		e.stored = e.stored[:0]
		rows = slices.DeleteFunc(rows, func(c statestore.Changed) bool {
			stored := sources[t.Partition(c.Is)] == fromStored
			if stored {
				e.stored = append(e.stored, c)
			}
			return stored
		})
		for some := range slices.Chunk(e.stored, verb.ResultBatch/2) {
			if err := e.queue(label, t, some, final, out); err != nil {
				return err
			}
			if err := e.flush(out); err != nil {
				return err
			}
		}
	}
	for some := range slices.Chunk(rows, verb.ResultBatch/2) {
		if err := e.queue(label, t, some, final, out); err != nil {
			return err
		}
		if err := e.replaceFromUndo(was, some, final, out); err != nil {
			return err
		}
	}
	return nil
}

// queue computes the current results of rows.
func (e *earlyTumbling) queue(label int64, t *statestore.Table, rows []statestore.Changed, final bool, out operators.Output) error {
	start, end := e.windows.Bounds(label)
	for some := range slices.Chunk(rows, statestore.PrefetchRows) {
		e.slots = e.slots[:0]
		for _, c := range some {
			e.slots = append(e.slots, c.Is)
		}
		t.Prefetch(e.slots)
		if err := e.traces.AddTo(&e.contexts, len(e.pending), label, t, e.slots); err != nil {
			return err
		}
		if err := e.add(t, earlyResult{first: start, last: start, final: final}, end, out, e.slots...); err != nil {
			return err
		}
	}
	return nil
}

// replaceFromUndo emits the pending results, which belong to rows. It first retracts each key's earlier result, which
// it computes from was, the state before the epoch.
func (e *earlyTumbling) replaceFromUndo(was *statestore.Table, rows []statestore.Changed, final bool, out operators.Output) error {
	defer e.reset()
	if slices.ContainsFunc(e.pending, func(r earlyResult) bool { return r.cause != nil }) {
		e.wrap()
		for i, r := range e.pending {
			if r.cause != nil {
				e.fail(int32(i), r.cause, out)
			}
		}
	}
	values, finals := e.cols[e.keys+2:len(e.cols)-1], e.out.Cols[len(e.cols)-1]
	if retracts := e.appendOld(was, rows, values); retracts && !final {
		e.values.Cols, e.values.Rows = e.values.Cols[:0], values[0].Len()
		for _, c := range values {
			e.values.Cols = append(e.values.Cols, c.Array())
		}
		e.text.Of(&e.values, verb.AllColumns(e.values.Schema))
	}
	if err := e.out.Reserve(2*len(rows), out); err != nil {
		return err
	}
	e.keyRows, e.valueRows = e.keyRows[:0], e.valueRows[:0]
	for i, old := range e.old {
		row, ok := int32(i), e.pending[i].cause == nil
		if ok && old >= 0 && !final && bytes.Equal(e.text.Key(old), e.text.Key(row)) {
			continue
		}
		e.out.Trace = e.contexts.At(row)
		if old >= 0 {
			e.out.Begin(true)
			e.keyRows, e.valueRows = append(e.keyRows, row), append(e.valueRows, old)
			finals.AppendBool(false)
		}
		if ok {
			e.out.Begin(false)
			e.keyRows, e.valueRows = append(e.keyRows, row), append(e.valueRows, row)
			finals.AppendBool(final)
		}
	}
	for i, c := range e.cols[:e.keys+2] {
		e.out.Cols[i].Take(c, e.keyRows)
	}
	for i, c := range values {
		e.out.Cols[e.keys+2+i].Take(c, e.valueRows)
		e.out.Bytes += c.Bytes()
	}
	return nil
}

// appendOld appends the results that rows had before the epoch to the computed columns, and sets e.old.
// It reports whether it appended any. A result that failed was not emitted.
func (e *earlyTumbling) appendOld(was *statestore.Table, rows []statestore.Changed, values []*columnar.Buffer) bool {
	e.old = e.old[:0]
	e.slots = e.slots[:0]
	e.keyRows = e.keyRows[:0]
	for i, c := range rows {
		old := -1
		switch {
		case c.WasLive && c.Was != 0:
			old = len(rows) + len(e.slots)
			e.slots, e.keyRows = append(e.slots, c.Was), append(e.keyRows, int32(i))
		case c.WasLive && e.pending[i].cause == nil:
			old = i
		}
		e.old = append(e.old, int32(old))
	}
	if len(e.slots) == 0 {
		return false
	}
	for i, acc := range e.results {
		acc.Emit(was, e.slots, values[i], func(j int, _ error) { e.old[e.keyRows[j]] = -1 })
	}
	return true
}
