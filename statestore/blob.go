package statestore

import (
	"bytes"
	"fmt"
)

// blobWords returns the words of a row that hold refs.
func (t *Table) blobWords(row []uint64) []uint64 {
	return row[int(t.width)-t.family.layout.Blobs:]
}

// Blob returns the i-th blob of a row, or nil. It is valid until the next write to the table.
func (t *Table) Blob(s Slot, i int) []byte { return t.arena.get(t.rows[t.blobAt(s, i)]) }

// SetBlob stores a copy of b, which may be nil, in a row upserted in this epoch. It
// fails if b exceeds 16 MiB or the memory budget is exhausted.
func (t *Table) SetBlob(s Slot, i int, b []byte) error {
	if len(b) > maxString {
		return fmt.Errorf("operator %s: a value of %d bytes; at most %d fit into state", t.family.view.operator, len(b), maxString)
	}
	at := t.blobAt(s, i)
	old := t.rows[at]
	if b == nil {
		t.arena.drop(old)
		t.rows[at] = 0
		t.compactScratch()
		return nil
	}
	if t.arena.mutable(old) && int(old&maxString) == len(b) {
		copy(t.arena.get(old), b)
		return nil
	}
	if old != 0 && bytes.Equal(t.arena.get(old), b) {
		return nil
	}
	ref, room := t.arena.replace(old, len(b))
	copy(room, b)
	t.rows[at] = ref
	t.compactScratch()
	return t.account()
}

// MutBlob returns the i-th blob of a row upserted in this epoch for writing in place,
// or nil. Its length is fixed. The first call in an epoch copies it.
func (t *Table) MutBlob(s Slot, i int) ([]byte, error) {
	at := t.blobAt(s, i)
	ref := t.rows[at]
	if ref == 0 || t.arena.mutable(ref) {
		return t.arena.get(ref), nil
	}
	t.arena.drop(ref)
	t.rows[at] = t.arena.add(t.arena.get(ref))
	return t.arena.get(t.rows[at]), t.account()
}

// GrowBlob pads the i-th blob with zeros to n bytes and returns it for writing in
// place. n must not be below its current length.
func (t *Table) GrowBlob(s Slot, i, n int) ([]byte, error) {
	at := t.blobAt(s, i)
	old := t.rows[at]
	if n > maxString {
		return nil, fmt.Errorf("operator %s: a value of %d bytes; at most %d fit into state", t.family.view.operator, n, maxString)
	}
	ref, room := t.arena.replace(old, n)
	clear(room[copy(room, t.arena.get(old)):])
	t.rows[at] = ref
	return t.arena.get(t.rows[at]), t.account()
}

func (t *Table) blobAt(s Slot, i int) uint32 {
	return s + uint32(t.family.layout.Words-t.family.layout.Blobs+i)
}
