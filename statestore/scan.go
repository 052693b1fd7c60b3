package statestore

import (
	"bytes"
	"math"
)

// Under appends the slots of a partition's keys that begin with prefix to dst, in the
// order of the keys. The first call sorts the table; it is kept sorted from then on.
func (t *Table) Under(partition int32, prefix []byte, dst []Slot) []Slot {
	return t.LeastUnder(partition, prefix, math.MaxInt, dst)
}

// LeastUnder is like Under but appends only the first limit keys.
func (t *Table) LeastUnder(partition int32, prefix []byte, limit int, dst []Slot) []Slot {
	for id := range t.sorted().from(partition, prefix) {
		slot := id*t.width + rowHeader
		if limit == 0 || !t.hasPrefix(slot, prefix) {
			break
		}
		dst = append(dst, slot)
		limit--
	}
	return dst
}

// FirstUnder returns the slot of the first of a partition's keys that begin with prefix. Like
// Under it keeps the table sorted.
func (t *Table) FirstUnder(partition int32, prefix []byte) (slot Slot, ok bool) {
	slot, ok = t.FirstFrom(partition, prefix)
	if !ok || !t.hasPrefix(slot, prefix) {
		return 0, false
	}
	return slot, true
}

// FirstFrom returns the slot of the first of a partition's keys that is not below key. Like Under
// it keeps the table sorted.
func (t *Table) FirstFrom(partition int32, key []byte) (slot Slot, ok bool) {
	for id := range t.sorted().from(partition, key) {
		return id*t.width + rowHeader, true
	}
	return 0, false
}

// LastUnder is like FirstUnder for the last key.
func (t *Table) LastUnder(partition int32, prefix []byte) (slot Slot, ok bool) {
	id, ok := t.sorted().before(partition, afterPrefix(prefix))
	if slot = id*t.width + rowHeader; !ok || !t.hasPrefix(slot, prefix) {
		return 0, false
	}
	return slot, true
}

// afterPrefix returns the least key above all that begin with prefix, or nil if there is none.
func afterPrefix(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] < 0xff {
			return append(prefix[:i:i], prefix[i]+1)
		}
	}
	return nil
}

func (t *Table) hasPrefix(slot Slot, prefix []byte) bool {
	var buf [inlineKey]byte
	return bytes.HasPrefix(t.keyBytes(t.rows[slot-rowHeader:], &buf), prefix)
}

// scan walks the live keys of a partition in [from, to).
func (t *Table) scan(partition int32, from, to []byte, fn func(key, value []byte) bool) {
	var buf [inlineKey]byte
	for id := range t.sorted().from(partition, from) {
		row := t.row(id)
		key := t.keyBytes(row, &buf)
		if to != nil && bytes.Compare(key, to) >= 0 || !fn(key, t.arena.get(row[rowHeader])) {
			return
		}
	}
}

// sorted returns the table's order, sorting it on first use.
func (t *Table) sorted() *order {
	if t.order == nil {
		t.order = newOrder(t, false)
	}
	return t.order
}
