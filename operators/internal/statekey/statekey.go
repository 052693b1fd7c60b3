// Package statekey builds the keys that operators use for their own state tables,
// such as a group's key followed by a value.
package statekey

import (
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// padding follows the last key, so that lookups can load 16 bytes from any key.
var padding [16]byte

// Builder collects keys for one batched lookup and reuses its memory. Call Reset
// before the first Add.
type Builder struct {
	columnar.Keys
	rows  []int32
	slots []statestore.Slot
}

// Reset removes all keys.
func (b *Builder) Reset() {
	b.Off = append(b.Off[:0], 0)
	b.Data = b.Data[:0]
	b.Hash = b.Hash[:0]
	b.Partition = b.Partition[:0]
}

// Add appends the concatenation of prefix and suffix as one key.
func (b *Builder) Add(partition int32, prefix, suffix []byte) {
	from := len(b.Data)
	b.Data = append(append(b.Data, prefix...), suffix...)
	b.Off = append(b.Off, int32(len(b.Data)))
	b.Hash = append(b.Hash, columnar.HashKey(b.Data[from:]))
	b.Partition = append(b.Partition, partition)
}

// Args returns the arguments with which a statestore.Table looks up all keys.
func (b *Builder) Args() (keys *statestore.Keys, rows []int32, slots []statestore.Slot) {
	n := len(b.Hash)
	b.Data = append(b.Data, padding[:]...)[:len(b.Data)]
	b.rows, b.slots = Iota(b.rows, n), slices.Grow(b.slots[:0], n)
	return (*statestore.Keys)(&b.Keys), b.rows[:n], b.slots[:n]
}

// Upsert finds or inserts all keys in t. The slots are valid until the next call.
func (b *Builder) Upsert(t *statestore.Table) ([]statestore.Slot, error) {
	keys, rows, slots := b.Args()
	return slots, t.Upsert(keys, rows, slots)
}

// UpsertOne resets b, then finds or inserts a single key in t.
func (b *Builder) UpsertOne(t *statestore.Table, partition int32, key []byte) (statestore.Slot, error) {
	b.Reset()
	b.Add(partition, key, nil)
	slots, err := b.Upsert(t)
	return slots[0], err
}

// Iota extends the sequence 0, 1, 2, ... to at least n elements.
func Iota(rows []int32, n int) []int32 {
	for i := len(rows); i < n; i++ {
		rows = append(rows, int32(i))
	}
	return rows
}
