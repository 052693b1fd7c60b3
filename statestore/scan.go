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
	t.mustBeWhole()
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
	t.mustBeWhole()
	for id := range t.sorted().from(partition, key) {
		return id*t.width + rowHeader, true
	}
	return 0, false
}

// LastUnder is like FirstUnder for the last key.
func (t *Table) LastUnder(partition int32, prefix []byte) (slot Slot, ok bool) {
	t.mustBeWhole()
	id, ok := t.sorted().before(partition, AfterPrefix(prefix))
	if slot = id*t.width + rowHeader; !ok || !t.hasPrefix(slot, prefix) {
		return 0, false
	}
	return slot, true
}

func (t *Table) hasPrefix(slot Slot, prefix []byte) bool {
	var buf [inlineKey]byte
	return bytes.HasPrefix(t.keyBytes(t.rows[slot-rowHeader:], &buf), prefix)
}

// eachInSpan calls fn for the live rows in memory of one partition's span, in its order, until fn returns false.
func (t *Table) eachInSpan(s Span, fn func(id uint32) bool) {
	var buf [inlineKey]byte
	if !s.Reverse {
		for id := range t.sorted().from(s.Partition, s.From) {
			if s.beyond(t.keyBytes(t.row(id), &buf)) || !fn(id) {
				return
			}
		}
		return
	}
	for key := s.To; ; {
		id, found := t.sorted().before(s.Partition, key)
		if !found {
			return
		}
		if key = t.keyBytes(t.row(id), &buf); bytes.Compare(key, s.From) < 0 || !fn(id) {
			return
		}
	}
}

// scan walks the keys of one partition's span and their first blobs, until fn returns false.
func (t *Table) scan(s Span, fn func(key, value []byte) bool) error {
	var buf [inlineKey]byte
	if !t.spill.partial {
		t.eachInSpan(s, func(id uint32) bool { return fn(t.keyBytes(t.row(id), &buf), t.arena.get(t.row(id)[rowHeader])) })
		return nil
	}
	// fn may read other keys, which changes the table, and often wants only the first. So the pages begin small.
	var c Cursor
	for s.Limit = 1; ; s.From, s.Limit = c.Rest(), min(8*s.Limit, pageRows) {
		c.Open(t, s)
		if !c.Next() {
			return c.Err()
		}
		for _, slot := range c.Slots {
			if !fn(c.Page.keyBytes(c.Page.rows[slot-rowHeader:], &buf), bytes.Clone(c.Page.Blob(slot, 0))) {
				return nil
			}
		}
		if c.exhausted {
			return nil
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
