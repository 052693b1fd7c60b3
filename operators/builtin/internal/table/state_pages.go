package table

import (
	"slices"

	"github.com/millrace/millrace/statestore"
)

// AllKeys is the span of a whole table.
var AllKeys = statestore.Span{Partition: statestore.AllPartitions}

// EachPage calls fn with the rows of a span, a page at a time. Rows that are on disk are not loaded into t. fn must not
// write to t. The rows of AllKeys come in any order, and the rows of any other span in key order.
func EachPage(t *statestore.Table, span statestore.Span, fn func(page *statestore.Table, slots []statestore.Slot) error) error {
	var c statestore.Cursor
	read := func(span statestore.Span) error {
		for c.Open(t, span); c.Next(); {
			if err := fn(c.Page, c.Slots); err != nil {
				return err
			}
		}
		return c.Err()
	}
	if span.Partition != statestore.AllPartitions || span.From != nil || span.To != nil || span.Limit != 0 {
		return read(span)
	}
	if !t.Partial() {
		// A cursor would leave t sorted, which slows every later insert.
		for slots := range slices.Chunk(t.Slots(nil), pageRows) {
			if err := fn(t, slots); err != nil {
				return err
			}
		}
		return nil
	}
	// To merge the partitions, every page would have to seek in the files of all of them.
	for _, partition := range t.Partitions() {
		if err := read(statestore.Span{Partition: partition}); err != nil {
			return err
		}
	}
	return nil
}

// pageRows is the number of rows that are read or written together.
const pageRows = 4096

// upsertFrom upserts into t the keys that are in the slots theirs of the table other. It returns their slots in t, and
// reuses the memory of dst.
func upsertFrom(t, other *statestore.Table, theirs, dst []statestore.Slot) ([]statestore.Slot, error) {
	dst = slices.Grow(dst[:0], len(theirs))[:len(theirs)]
	return dst, t.UpsertFrom(other, theirs, dst)
}

// removeAll removes the rows in slots, which may repeat. It reorders slots.
func removeAll(t *statestore.Table, slots []statestore.Slot) error {
	slices.Sort(slots)
	for _, s := range slices.Compact(slots) {
		if err := t.Remove(s); err != nil {
			return err
		}
	}
	return nil
}
