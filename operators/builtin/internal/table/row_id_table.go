package table

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// noID is above all IDs.
const noID = ^uint64(0)

var numberedRowLayout = statestore.Layout{Words: 2, Blobs: 1}

// rowIDTable runs a table operator with `row_id`. A row's ID is its hash or, if that is taken, the next free ID; see
// nextID. Equal rows, or copies, form a stack, and a retraction removes the top copy. So the IDs depend only on the
// present rows, unless different rows compete for one ID. State has two tables:
//
//	rows  ID  -> the ID of the copy below, or noID; the row
//	tops  row -> the ID of its top copy; absent if that is its hash
type rowIDTable struct {
	verb.NoHooks
	operator.Strays
	ofTable          bool
	columns          []int // the output's columns, without the ID
	partitions       int32
	rows, tops       *statestore.Tables
	earlyRetractions map[string]int // by row: the epoch's retractions whose inserts have yet to arrive

	values  Encoded
	sel     []int32
	slots   []statestore.Slot
	changed []statestore.Changed
	one     statekey.Builder
	key     []byte
	out     Changes
	traces  Traces
}

// hashedRow is a row of the input.
type hashedRow struct {
	partition     int32
	hash          uint64
	values, trace []byte
}

func newRowIDTable(output *columnar.Schema, ofTable bool) *rowIDTable {
	return &rowIDTable{ofTable: ofTable, columns: verb.AllColumns(output)[:len(output.Columns)-1], earlyRetractions: map[string]int{}, out: NewChanges(output)}
}

func (n *rowIDTable) Open(ctx *operators.Context) error {
	if ctx.State == nil {
		return errors.New("table: opened without state")
	}
	return n.open(ctx.State, numberedRowLayout)
}

// open opens the state with the given layout of rows, which may have more words than numberedRowLayout.
func (n *rowIDTable) open(v *statestore.View, rows statestore.Layout) (err error) {
	n.partitions = v.StatePartitions()
	if n.rows, err = v.Paged(0, rows); err != nil {
		return err
	}
	n.tops, err = v.Paged(1, statestore.Layout{Words: 1})
	return cmp.Or(err, n.traces.Open(v))
}

func (n *rowIDTable) Process(_ int, b *columnar.Batch, _ operators.Output) error {
	n.values.Of(b, n.columns)
	n.sel = slices.AppendSeq(n.sel[:0], b.Selected())
	return n.applyAll(b, n.sel, &n.values.Keys)
}

// applyAll adds or retracts some rows of a batch, which are stored as the given values.
func (n *rowIDTable) applyAll(b *columnar.Batch, rows []int32, values *columnar.Keys) error {
	n.slots = slices.Grow(n.slots[:0], len(rows))[:len(rows)]
	// The disk is read much faster for a batch than for each row.
	if err := n.rows.At(0).Fetch((*statestore.Keys)(b.Keys), rows, n.slots); err != nil {
		return err
	}
	hashes := columnar.Int64s(b.Cols[len(b.Cols)-1])
	for _, i := range rows {
		r := hashedRow{b.Keys.Partition[i], uint64(hashes[i]), values.Key(i), b.Traces.At(i)}
		if err := n.apply(r, b.Back != nil && b.Back[i]); err != nil {
			return err
		}
	}
	return nil
}

func (n *rowIDTable) apply(r hashedRow, retract bool) error {
	top, err := n.top(r)
	switch {
	case err != nil:
		return err
	case retract && top != noID:
		return n.pop(r, top)
	case retract:
		n.earlyRetractions[string(r.values)]++
	case n.earlyRetractions[string(r.values)] > 0:
		n.earlyRetractions[string(r.values)]--
	default:
		return n.push(r, top)
	}
	return nil
}

// find looks an ID up, and leaves its key in n.key.
func (n *rowIDTable) find(partition int32, id uint64) (statestore.Slot, bool, error) {
	n.key = AppendID(n.key[:0], id)
	return n.rows.At(0).FetchKey(partition, n.key)
}

// top returns the ID of a row's top copy, or noID.
func (n *rowIDTable) top(r hashedRow) (uint64, error) {
	if tops := n.tops.Lookup(0); tops != nil {
		switch s, found, err := tops.FetchKey(r.partition, r.values); {
		case err != nil:
			return noID, err
		case found:
			return tops.Words()[s], nil
		}
	}
	s, found, err := n.find(r.partition, r.hash)
	if found && bytes.Equal(n.rows.At(0).Blob(s, 0), r.values) {
		return r.hash, nil
	}
	return noID, err
}

func (n *rowIDTable) push(r hashedRow, top uint64) error {
	id := r.hash
	if top != noID {
		id = nextID(top, r.partition, n.partitions)
	}
	_, taken, err := n.find(r.partition, id)
	for taken {
		id = nextID(id, r.partition, n.partitions)
		_, taken, err = n.find(r.partition, id)
	}
	if err != nil {
		return err
	}
	rows := n.rows.At(0)
	s, err := n.one.UpsertOne(rows, r.partition, n.key)
	if err != nil {
		return err
	}
	rows.Words()[s] = top
	if err := cmp.Or(rows.SetBlob(s, 0, r.values), n.traces.Put(ThisEpoch, r.partition, n.key, r.trace)); err != nil || id == r.hash {
		return err
	}
	return n.setTop(r, id)
}

func (n *rowIDTable) pop(r hashedRow, top uint64) error {
	s, found, err := n.find(r.partition, top)
	if !found {
		return cmp.Or(err, errors.New("table: a copy of a row has lost its state"))
	}
	rows := n.rows.At(0)
	below := rows.Words()[s]
	if err := cmp.Or(rows.Remove(s), n.traces.Put(ThisEpoch, r.partition, n.key, r.trace)); err != nil || top == r.hash {
		return err
	}
	return n.setTop(r, below)
}

func (n *rowIDTable) setTop(r hashedRow, id uint64) error {
	tops := n.tops.At(0)
	s, err := n.one.UpsertOne(tops, r.partition, r.values)
	if err != nil {
		return err
	}
	if id == noID || id == r.hash {
		return tops.Remove(s)
	}
	tops.Words()[s] = id
	return nil
}

// FlushEpoch emits the changes of the epoch.
func (n *rowIDTable) FlushEpoch(out operators.Output) error {
	defer n.traces.Drop(ThisEpoch)
	for _, retractions := range n.earlyRetractions {
		n.NoteCount(uint64(-retractions))
	}
	clear(n.earlyRetractions)
	rows := n.rows.At(0)
	was, changed := rows.Changed(n.changed[:0])
	n.changed = changed
	for _, c := range changed {
		if c.WasLive && c.IsLive && bytes.Equal(was.Blob(c.Was, 0), rows.Blob(c.Is, 0)) {
			continue
		}
		err := n.out.Reserve(2, out)
		n.key, n.out.Trace = rows.Key(n.key[:0], c.Is), n.traces.Of(ThisEpoch, rows, c.Is)
		if c.WasLive {
			err = cmp.Or(err, n.emit(was.Blob(c.Was, 0), true))
		}
		if c.IsLive {
			err = cmp.Or(err, n.emit(rows.Blob(c.Is, 0), false))
		}
		if err != nil {
			return err
		}
	}
	return n.out.Flush(out)
}

// emit appends a row to the output; n.key is its ID.
func (n *rowIDTable) emit(values []byte, retract bool) error {
	n.out.Begin(retract)
	n.out.Bytes += len(values)
	return cmp.Or(columnar.DecodeKey(values, n.out.Cols[:len(n.columns)]), columnar.DecodeKey(n.key, n.out.Cols[len(n.columns):]))
}

// ScanTable implements operators.TableScanner.
func (n *rowIDTable) ScanTable(out operators.Output) error { return n.scan(AllKeys, false, out) }

// ReadKey implements operators.KeyReader.
func (n *rowIDTable) ReadKey(partition int32, key []byte, out operators.Output) error {
	return n.scan(OneKey(partition, key), false, out)
}

// ListKeys implements operators.KeyReader.
func (n *rowIDTable) ListKeys(partition int32, from []byte, limit int) ([][]byte, error) {
	return verb.LeastKeys(partition, from, limit, n.rows)
}

// scan emits the rows whose IDs are in a span. With asInput each row has its hash in place of its ID, as in the input.
func (n *rowIDTable) scan(span statestore.Span, asInput bool, out operators.Output) error {
	n.out.Trace = nil
	return EachPage(n.rows.At(0), span, func(page *statestore.Table, slots []statestore.Slot) error {
		for _, s := range slots {
			n.key = page.Key(n.key[:0], s)
			if asInput {
				n.key = AppendID(n.key[:0], RowHash(page.Blob(s, 0)))
			}
			if err := n.out.Reserve(1, out); err != nil {
				return err
			}
			if err := n.emit(page.Blob(s, 0), false); err != nil {
				return err
			}
		}
		return n.out.Flush(out)
	})
}

// StoredRows implements operator.Lister. The listed hashes are computed from the stored columns. An input table must
// still have exactly those columns, or its retractions would not find their rows.
func (n *rowIDTable) StoredRows(layout statelayout.Stored, _ int) *operator.StoredRows {
	rows := &operator.StoredRows{Kind: operator.TableRows, Schema: n.out.schema}
	if !n.ofTable {
		rows.Kind, rows.Schema = operator.StreamRows, layout.Input(0).Schema(n.out.schema)
	}
	if rows.Schema == nil || layout.Version != tableStateVersion || !layout.Equal(numberedLayout(rows.Schema, n.ofTable)) {
		return nil
	}
	schema := rows.Schema
	rows.List = func(v *statestore.View, out operators.Output) error {
		was := newRowIDTable(schema, n.ofTable)
		if err := was.Open(&operators.Context{State: v}); err != nil {
			return err
		}
		return was.scan(AllKeys, true, out)
	}
	return rows
}
