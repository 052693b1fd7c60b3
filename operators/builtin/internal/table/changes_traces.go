package table

import (
	"bytes"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// traceSpace is the state space of Traces.
const traceSpace = statestore.OperatorSpaces - 1

// ThisEpoch is the label under which an operator that emits a table keeps the trace contexts of the epoch's changes.
// The operator drops them in FlushEpoch, so they never reach the changelog.
const ThisEpoch = 0

// traceLayout is an event time, encoded by columnar.OrderedInt64, and a trace context.
var traceLayout = statestore.Layout{Words: 2, Blobs: 1}

// Traces picks the trace context of a result that is made from many rows: the context of the traced row with the latest
// event time. The greater context breaks a tie, so arrival order is irrelevant.
//
// A hidden aggregate function would do the same, but change the layout of all existing state and
// widen every group. Instead the contexts have tables of their own, by window label and key, which
// exist only where rows are traced. The zero value keeps nothing.
type Traces struct {
	tables *statestore.Tables
	rows   []int32
	slots  []statestore.Slot
	moved  []statestore.Slot
	key    []byte
	found  statekey.Builder
}

// Open starts keeping contexts, in the last state space.
func (g *Traces) Open(v *statestore.View) (err error) {
	g.tables, err = v.Paged(traceSpace, traceLayout)
	return err
}

// Add offers the contexts of rows of b, or of all its rows if rows is nil, under the given keys.
// In a table, whose rows have no time, an insert outranks a retraction.
func (g *Traces) Add(label int64, b *columnar.Batch, keys *columnar.Keys, rows []int32) error {
	if b.Traces == nil || g.tables == nil {
		return nil
	}
	g.rows = append(g.rows[:0], rows...)
	if rows == nil {
		g.rows = slices.AppendSeq(g.rows, b.Selected())
	}
	g.rows = slices.DeleteFunc(g.rows, func(row int32) bool { return b.Traces.At(row) == nil })
	t, err := g.upsert(label, keys)
	if err != nil {
		return err
	}
	for i, row := range slices.Backward(g.rows) { // later rows tend to win, which spares copies
		var at int64
		if b.EventTime != nil {
			at = b.EventTime[row]
		} else if b.Back != nil && b.Back[row] {
			at = columnar.MinTime
		}
		if err := offerTrace(t, g.slots[i], columnar.OrderedInt64(at), b.Traces.At(row)); err != nil {
			return err
		}
	}
	return nil
}

// replace sets the context of a row's key in this epoch to the row's context, even if the row has none.
func (g *Traces) replace(b *columnar.Batch, row int32) error {
	context := b.Traces.At(row)
	if g.tables == nil || context == nil && g.Get(ThisEpoch, b.Keys.Partition[row], b.Keys.Key(row)) == nil {
		return nil
	}
	g.rows = append(g.rows[:0], row)
	t, err := g.upsert(ThisEpoch, b.Keys)
	if err != nil {
		return err
	}
	return t.SetBlob(g.slots[0], 0, context)
}

// Put offers a context, which may be nil, for one key of a table.
func (g *Traces) Put(label int64, partition int32, key, context []byte) error {
	if context == nil || g.tables == nil {
		return nil
	}
	t := g.tables.At(label)
	slot, err := g.found.UpsertOne(t, partition, key)
	if err != nil {
		return err
	}
	return offerTrace(t, slot, columnar.OrderedInt64(0), context)
}

// Get returns the context of a key, or nil. It is valid until the next write. If a read from disk fails,
// the store fails the epoch.
func (g *Traces) Get(label int64, partition int32, key []byte) []byte {
	if t := g.table(label); t != nil {
		if s, ok, _ := t.FetchKey(partition, key); ok {
			return t.Blob(s, 0)
		}
	}
	return nil
}

// Of is like Get for the key in a slot of groups.
func (g *Traces) Of(label int64, groups *statestore.Table, s statestore.Slot) []byte {
	if g.table(label) == nil {
		return nil
	}
	g.key = groups.Key(g.key[:0], s)
	return g.Get(label, groups.Partition(s), g.key)
}

// AddTo adds the contexts of the keys in some slots of groups to a batch, for the rows from first on.
func (g *Traces) AddTo(batch *columnar.Traces, first int, label int64, groups *statestore.Table, slots []statestore.Slot) error {
	t := g.table(label)
	if t == nil {
		return nil
	}
	found, err := g.found.FetchFrom(t, groups, slots)
	if err != nil {
		return err
	}
	for i, s := range found {
		if s != 0 {
			batch.Add(first+i, t.Blob(s, 0))
		}
	}
	return nil
}

// Merge takes the keys in some slots of groups, and offers the contexts that they have under label to the label into.
func (g *Traces) Merge(label, into int64, groups *statestore.Table, slots []statestore.Slot) error {
	return g.Carry(label, into, columnar.MinTime, groups, slots)
}

// Carry is like Merge, but only for the contexts of rows whose event time is at least since.
func (g *Traces) Carry(label, into, since int64, groups *statestore.Table, slots []statestore.Slot) error {
	t := g.table(label)
	if t == nil {
		return nil
	}
	found, err := g.found.FetchFrom(t, groups, slots)
	if err != nil {
		return err
	}
	g.moved = slices.DeleteFunc(append(g.moved[:0], found...), func(s statestore.Slot) bool {
		return s == 0 || columnar.FromOrderedInt64(t.Words()[s]) < since
	})
	return g.offerMoved(t, into)
}

// Drop deletes the contexts under a label.
func (g *Traces) Drop(label int64) {
	if g.tables != nil {
		g.tables.Drop(label)
	}
}

// DropBefore deletes the contexts under all labels that are less than label.
func (g *Traces) DropBefore(label int64) {
	if g.tables == nil {
		return
	}
	for first, found := g.tables.First(); found && first < label; first, found = g.tables.First() {
		g.tables.Drop(first)
	}
}

// Has reports whether a label has any context.
func (g *Traces) Has(label int64) bool { return g.table(label) != nil }

// table returns the contexts under a label, or nil if there are none.
func (g *Traces) table(label int64) *statestore.Table {
	if g.tables == nil {
		return nil
	}
	return g.tables.Lookup(label)
}

// upsert sets g.slots to the slots of the keys of g.rows.
func (g *Traces) upsert(label int64, keys *columnar.Keys) (*statestore.Table, error) {
	if len(g.rows) == 0 {
		return nil, nil
	}
	t := g.tables.At(label)
	g.slots = slices.Grow(g.slots[:0], len(g.rows))[:len(g.rows)]
	return t, t.Upsert((*statestore.Keys)(keys), g.rows, g.slots)
}

// offerMoved offers the contexts in the slots g.moved of the table from to the same keys under label.
func (g *Traces) offerMoved(from *statestore.Table, label int64) error {
	if len(g.moved) == 0 {
		return nil
	}
	t := g.tables.At(label)
	g.slots = slices.Grow(g.slots[:0], len(g.moved))[:len(g.moved)]
	if err := t.UpsertFrom(from, g.moved, g.slots); err != nil {
		return err
	}
	for i, s := range g.moved {
		if err := offerTrace(t, g.slots[i], from.Words()[s], from.Blob(s, 0)); err != nil {
			return err
		}
	}
	return nil
}

// offerTrace stores a context in a slot, unless the slot has a context with a later time, or a greater context with the
// same time.
func offerTrace(t *statestore.Table, s statestore.Slot, at uint64, context []byte) error {
	if have := t.Words()[s]; at < have || at == have && bytes.Compare(context, t.Blob(s, 0)) <= 0 {
		return nil
	}
	t.Words()[s] = at
	return t.SetBlob(s, 0, context)
}
