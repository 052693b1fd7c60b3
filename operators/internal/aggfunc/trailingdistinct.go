package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// TrailingDistinct implements count_distinct over trailing windows. Merging sets for every
// row would be too slow, so it counts the rows in the window that have each element, and
// removes the element with its last row.
type TrailingDistinct struct {
	*Distinct
	arg        int    // index of the call's argument in the values passed to Lift
	Word       uint32 // index of the key's word that holds its distinct count
	table      *statestore.Table
	ByRow      []statestore.Slot // by row of the batch, its element; 0 for null
	at         []int32           // by row of the batch, its element in Distinct.keys; -1 for null
	byTrailRow []statestore.Slot // by row of the trail, its element
	one        statekey.Builder  // scratch for Restore
}

// Words of an element: the rows that have it, and how many of those have entered the
// window. The rest come later in their batch.
const (
	elementRows = iota
	elementIn
	elementWords
)

// emitOnly is the placeholder for count_distinct among accumulators that are merged.
type emitOnly struct{ count }

func (emitOnly) Add(*Input, arrow.Array) error { return nil }
func (emitOnly) Merge(*Merge) error            { return nil }

// Trailing returns d's form for trailing windows, and an accumulator to use in place of d,
// which only emits.
func (d *Distinct) Trailing(arg int, word uint32) (*TrailingDistinct, Accumulator) {
	return &TrailingDistinct{Distinct: d, arg: arg, Word: word}, emitOnly{d.count}
}

// Open creates the element table in the given scratch space.
func (d *TrailingDistinct) Open(scratch *statestore.View, space uint8) error {
	tables, err := scratch.Tables(space, statestore.Layout{Words: elementWords})
	if err == nil {
		d.table = tables.At(0)
	}
	return err
}

// Lift finds the elements of a batch's rows.
func (d *TrailingDistinct) Lift(b *columnar.Batch, values []arrow.Array, rows []int32) error {
	d.stageAll(&Input{Keys: b.Keys, Rows: rows}, values[d.arg])
	d.ByRow, d.at = d.ByRow[:0], d.at[:0]
	for range rows {
		d.ByRow, d.at = append(d.ByRow, 0), append(d.at, -1)
	}
	slots, err := d.find(&d.keys)
	if err != nil {
		return err
	}
	for j, row := range d.from {
		d.ByRow[row], d.at[row] = slots[j], int32(j)
	}
	return nil
}

// find looks elements up and counts a row for each.
func (d *TrailingDistinct) find(k *statekey.Builder) ([]statestore.Slot, error) {
	slots, err := k.Upsert(d.table)
	if err != nil {
		return slots, err
	}
	for _, e := range slots {
		d.table.Words()[e+elementRows]++
	}
	return slots, nil
}

// Element returns a batch row's encoded value without the group key, or nil for null.
func (d *TrailingDistinct) Element(row int32, key []byte) []byte {
	if d.at[row] < 0 {
		return nil
	}
	return d.keys.Key(d.at[row])[len(key):]
}

// Restore finds or inserts a stored element and counts a row for it.
func (d *TrailingDistinct) Restore(partition int32, key, element []byte) (statestore.Slot, error) {
	if element == nil {
		return 0, nil
	}
	d.one.Reset()
	d.one.Add(partition, key, element)
	slots, err := d.find(&d.one)
	return slots[0], err
}

// Assign records the element of a row of the trail.
func (d *TrailingDistinct) Assign(row int32, element statestore.Slot) {
	for len(d.byTrailRow) <= int(row) {
		d.byTrailRow = append(d.byTrailRow, 0)
	}
	d.byTrailRow[row] = element
}

// Enter counts a row that enters the window of the key whose words are k.
func (d *TrailingDistinct) Enter(k []uint64, row int32) {
	if e := d.byTrailRow[row]; e != 0 {
		in := &d.table.Words()[e+elementIn]
		if *in++; *in == 1 {
			k[d.Word]++
		}
	}
}

// Leave reverses Enter.
func (d *TrailingDistinct) Leave(k []uint64, row int32) error {
	e := d.byTrailRow[row]
	if e == 0 {
		return nil
	}
	w := d.table.Words()[e:]
	if w[elementIn]--; w[elementIn] == 0 {
		k[d.Word]--
	}
	if w[elementRows]--; w[elementRows] == 0 {
		return d.table.Remove(e)
	}
	return nil
}
