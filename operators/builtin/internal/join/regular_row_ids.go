package join

import (
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

const (
	rowIDColumn = table.RowID
	// copiesSpace is the state space of the left input's rowIDs; the right input uses the next.
	copiesSpace = 4
)

// rowIDs turns the rows of a stream into inserts into a table, whose key is the `on` values and an ID.
//
// A sequence number would depend on the order of arrival, so a rebuild would give the rows other keys than downstream
// readers hold. Instead the ID is the hash of the row or, if that is taken, the next free number. It does not matter
// which of two equal rows gets which ID. Different rows with the same hash also get different IDs, but those IDs depend
// on arrival order.
type rowIDs struct {
	input   int
	columns []int                // the stream's columns, without the ID
	changes *table.NetChanges    // gets the inserts
	traces  *table.Traces        // gets the inserts' trace contexts, with the input as label
	earlier []*statestore.Tables // the state tables that hold the keys which earlier epochs have assigned
	copies  *statestore.Tables   // `on` values, hash -> how many IDs after the hash are taken; absent for none

	rows        table.Encoded
	hashed, one statekey.Builder
	hashes      []uint64
	stored      []bool // parallel to hashes: an earlier epoch has assigned the hash as an ID
	key, row    []byte
}

// newRowIDs returns the rowIDs of an input. The last column of schema is the ID.
func newRowIDs(input int, schema *columnar.Schema, changes *table.NetChanges, traces *table.Traces) *rowIDs {
	return &rowIDs{input: input, columns: verb.AllColumns(schema)[:len(schema.Columns)-1], changes: changes, traces: traces}
}

// open opens the state of r. It does nothing if r is nil.
func (r *rowIDs) open(v *statestore.View, earlier ...*statestore.Tables) (err error) {
	if r == nil {
		return nil
	}
	r.earlier = earlier
	r.copies, err = v.Paged(copiesSpace+uint8(r.input), statestore.Layout{Words: 1})
	return err
}

// insert adds the rows of a batch to the epoch's changes, each with its ID as a last column.
func (r *rowIDs) insert(b *columnar.Batch) error {
	if err := r.hash(b); err != nil {
		return err
	}
	n := int32(0)
	for i := range b.Selected() {
		partition := b.Keys.Partition[i]
		on := b.Keys.Key(i)
		key := r.hashed.Key(n)
		if r.stored[n] || r.changes.Find(r.hashed.Hash[n], key) >= 0 {
			if err := r.findFree(partition, on, r.hashes[n]); err != nil {
				return err
			}
			key = r.key
		}
		r.row = append(append(r.row[:0], r.rows.Key(i)...), key[len(on):]...)
		r.changes.Put(partition, key, r.row)
		if err := r.traces.Put(int64(r.input), partition, key, b.Traces.At(i)); err != nil {
			return err
		}
		n++
	}
	return nil
}

// hash encodes and hashes the rows of a batch, and looks their hashes up in state.
func (r *rowIDs) hash(b *columnar.Batch) error {
	r.rows.Of(b, r.columns)
	r.hashed.Reset()
	r.hashes, r.stored = r.hashes[:0], r.stored[:0]
	for i := range b.Selected() {
		hash := table.RowHash(r.rows.Key(i))
		r.hashed.Add(b.Keys.Partition[i], r.keyOf(b.Keys.Key(i), hash), nil)
		r.hashes, r.stored = append(r.hashes, hash), append(r.stored, false)
	}
	return r.markStored(&r.hashed, r.stored)
}

// markStored sets stored[i] if an earlier epoch has assigned the i-th key in of.
func (r *rowIDs) markStored(of *statekey.Builder, stored []bool) error {
	keys, all, slots := of.Args()
	for _, family := range r.earlier {
		t := family.Lookup(0)
		if t == nil {
			continue
		}
		if err := t.Fetch(keys, all, slots); err != nil {
			return err
		}
		for i, s := range slots {
			stored[i] = stored[i] || s != 0
		}
	}
	return nil
}

// findFree sets r.key to the `on` values and the first free ID after hash.
func (r *rowIDs) findFree(partition int32, on []byte, hash uint64) error {
	copies := r.copies.At(0)
	slot, err := r.one.UpsertOne(copies, partition, r.keyOf(on, hash))
	for taken := []bool{true}; taken[0] && err == nil; {
		copies.Words()[slot]++
		r.one.Reset()
		r.one.Add(partition, r.keyOf(on, hash+copies.Words()[slot]), nil)
		taken[0] = changed(r.changes, r.key)
		err = r.markStored(&r.one, taken)
	}
	return err
}

// keyOf sets r.key to some `on` values and an ID, as columnar.KeyEncoder would, and returns it.
func (r *rowIDs) keyOf(on []byte, id uint64) []byte {
	r.key = table.AppendID(append(r.key[:0], on...), id)
	return r.key
}
