package statekey

import (
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// FetchFrom resets b, then looks up in t the keys in some slots of another table. It returns one slot for
// each, or 0 if the key is missing or t is nil. The slots are valid until the next call.
func (b *Builder) FetchFrom(t, other *statestore.Table, theirs []statestore.Slot) ([]statestore.Slot, error) {
	if t == nil {
		b.slots = append(b.slots[:0], make([]statestore.Slot, len(theirs))...)
		return b.slots, nil
	}
	b.Reset()
	for _, s := range theirs {
		from := len(b.Data)
		b.Data = other.Key(b.Data, s)
		b.Off = append(b.Off, int32(len(b.Data)))
		b.Hash = append(b.Hash, columnar.HashKey(b.Data[from:]))
		b.Partition = append(b.Partition, other.Partition(s))
	}
	keys, rows, slots := b.Args()
	return slots, t.Fetch(keys, rows, slots)
}
