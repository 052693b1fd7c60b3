package statestore

import (
	"cmp"
	"slices"
)

// Sorter sorts a table's rows by key and reuses its memory between calls.
type Sorter struct {
	refs  []sortRef
	slots []Slot
}

// sortRef copies a row's inline key, so that sorting rarely reads the table.
type sortRef struct {
	key0, key1 uint64
	ident      uint64 // partition and key length
	id         uint32
}

// Sort returns the slots of all keys, ordered by key bytes and then by partition. The
// slice is valid until the next Sort.
func (s *Sorter) Sort(t *Table) []Slot {
	s.collect(t, flagLive)
	slices.SortFunc(s.refs, func(a, b sortRef) int {
		if c := t.compareRefs(a, b); c != 0 {
			return c
		}
		return cmp.Compare(rowPartition(a.ident), rowPartition(b.ident))
	})
	return s.result(t)
}

// sortDirty returns the slots of all dirty rows by (partition, key), as Pebble orders
// them.
func (s *Sorter) sortDirty(t *Table) []Slot {
	s.collect(t, flagDirty)
	slices.SortFunc(s.refs, func(a, b sortRef) int {
		if c := cmp.Compare(rowPartition(a.ident), rowPartition(b.ident)); c != 0 {
			return c
		}
		return t.compareRefs(a, b)
	})
	return s.result(t)
}

// compareRefs orders by key bytes.
func (t *Table) compareRefs(a, b sortRef) int {
	switch {
	case a.key0 != b.key0:
		return cmp.Compare(a.key0, b.key0)
	case a.ident&keyLenMask == longKey<<keyLenShift || b.ident&keyLenMask == longKey<<keyLenShift:
		return t.compareTails(t.row(a.id), t.row(b.id))
	case a.key1 != b.key1:
		return cmp.Compare(a.key1, b.key1)
	}
	return cmp.Compare(a.ident&keyLenMask, b.ident&keyLenMask)
}

func (s *Sorter) collect(t *Table, flag uint64) {
	s.refs = s.refs[:0]
	for id := range t.next {
		if row := t.row(id); row[rowMeta]&flag != 0 {
			s.refs = append(s.refs, sortRef{row[rowKey0], row[rowKey1], row[rowMeta] & identMask, id})
		}
	}
}

func (s *Sorter) result(t *Table) []Slot {
	s.slots = s.slots[:0]
	for _, ref := range s.refs {
		s.slots = append(s.slots, ref.id*t.width+rowHeader)
	}
	return s.slots
}
