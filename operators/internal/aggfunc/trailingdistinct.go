package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// trailDistinct is count_distinct over the windows of a trail. Sets cannot be merged for
// each row; but an element can leave a window when its last row does. So there is a table of
// elements, by key, with the number of rows in the window that have each.
type TrailingDistinct struct {
	*Distinct
	arg        int    // of the call, an index into the computation's programs
	Word       uint32 // of a key: how many elements its window has
	table      *statestore.Table
	ByRow      []statestore.Slot // by row of the batch, its element; 0 for null
	at         []int32           // by row of the batch, its element in distinct.keys; -1 for null
	byTrailRow []statestore.Slot // by row of the trail, its element
	one        statekey.Builder  // that was stored
}

// Words of an element: rows that have it, and those of them that are in the window. The
// others are still to come in their batch.
const (
	elementRows = iota
	elementIn
	elementWords
)

// elsewhere stands for count_distinct among the functions whose states are merged.
type emitOnly struct{ count }

func (emitOnly) Add(*Input, arrow.Array) error { return nil }
func (emitOnly) Merge(*Merge) error            { return nil }

// trailing returns d's form for trailing windows, and an accumulator to use in place
// of d, which only emits.
func (d *Distinct) Trailing(arg int, word uint32) (*TrailingDistinct, Accumulator) {
	return &TrailingDistinct{Distinct: d, arg: arg, Word: word}, emitOnly{d.count}
}

func (d *TrailingDistinct) Open(scratch *statestore.View, space uint8) error {
	tables, err := scratch.Tables(space, statestore.Layout{Words: elementWords})
	if err == nil {
		d.table = tables.At(0)
	}
	return err
}

// lift finds the elements of a batch's rows.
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

// element is that of a row of the batch, nil for null, without its key.
func (d *TrailingDistinct) Element(row int32, key []byte) []byte {
	if d.at[row] < 0 {
		return nil
	}
	return d.keys.Key(d.at[row])[len(key):]
}

// restore finds an element that was stored.
func (d *TrailingDistinct) Restore(partition int32, key, element []byte) (statestore.Slot, error) {
	if element == nil {
		return 0, nil
	}
	d.one.Reset()
	d.one.Add(partition, key, element)
	slots, err := d.find(&d.one)
	return slots[0], err
}

// take notes the element of a row of the trail.
func (d *TrailingDistinct) Assign(row int32, element statestore.Slot) {
	for len(d.byTrailRow) <= int(row) {
		d.byTrailRow = append(d.byTrailRow, 0)
	}
	d.byTrailRow[row] = element
}

// enter counts a row that is now in the window of the key with the words k.
func (d *TrailingDistinct) Enter(k []uint64, row int32) {
	if e := d.byTrailRow[row]; e != 0 {
		in := &d.table.Words()[e+elementIn]
		if *in++; *in == 1 {
			k[d.Word]++
		}
	}
}

// leave takes it back.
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
