package statestore

import (
	"bytes"
	"cmp"
	"math"
)

// Under appends the slots of a partition's keys that begin with prefix to dst, in the
// order of the keys. The first call sorts the table; it is kept sorted from then on.
func (t *Table) Under(partition int32, prefix []byte, dst []Slot) []Slot {
	return t.LeastUnder(partition, prefix, math.MaxInt, dst)
}

// LeastUnder is like Under but appends only the first limit keys.
func (t *Table) LeastUnder(partition int32, prefix []byte, limit int, dst []Slot) []Slot {
	chunk, i := t.seek(partition, prefix)
	var buf [inlineKey]byte
	for ; chunk < len(t.order.chunks); chunk, i = chunk+1, 0 {
		for _, id := range t.order.chunks[chunk][i:] {
			row := t.row(id)
			if limit == 0 || rowPartition(row[rowMeta]) != partition || !bytes.HasPrefix(t.keyBytes(row, &buf), prefix) {
				return dst
			}
			dst = append(dst, id*t.width+rowHeader)
			limit--
		}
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
	chunk, i := t.seek(partition, key)
	if chunk == len(t.order.chunks) {
		return 0, false
	}
	slot = t.order.chunks[chunk][i]*t.width + rowHeader
	return slot, t.Partition(slot) == partition
}

// LastUnder is like FirstUnder for the last key.
func (t *Table) LastUnder(partition int32, prefix []byte) (slot Slot, ok bool) {
	if _, ok := t.FirstUnder(partition, prefix); !ok {
		return 0, false
	}
	var buf [inlineKey]byte
	chunk, i := t.order.search(func(id uint32) int {
		row := t.row(id)
		key := t.keyBytes(row, &buf)
		if cmp.Or(cmp.Compare(rowPartition(row[rowMeta]), partition), bytes.Compare(key[:min(len(key), len(prefix))], prefix)) > 0 {
			return 1
		}
		return -1
	})
	if i == 0 {
		chunk, i = chunk-1, len(t.order.chunks[chunk-1])
	}
	return t.order.chunks[chunk][i-1]*t.width + rowHeader, true
}

func (t *Table) hasPrefix(slot Slot, prefix []byte) bool {
	var buf [inlineKey]byte
	return bytes.HasPrefix(t.keyBytes(t.rows[slot-rowHeader:], &buf), prefix)
}

// scan walks the live keys of a partition in [from, to).
func (t *Table) scan(partition int32, from, to []byte, fn func(key, value []byte) bool) {
	chunk, i := t.seek(partition, from)
	var buf [inlineKey]byte
	for ; chunk < len(t.order.chunks); chunk, i = chunk+1, 0 {
		for _, id := range t.order.chunks[chunk][i:] {
			row := t.row(id)
			if rowPartition(row[rowMeta]) != partition {
				return
			}
			key := t.keyBytes(row, &buf)
			if to != nil && bytes.Compare(key, to) >= 0 {
				return
			}
			if !fn(key, t.arena.get(row[rowHeader])) {
				return
			}
		}
	}
}

// seek finds the first key at or after (partition, key), sorting the table on first use.
func (t *Table) seek(partition int32, key []byte) (chunk, i int) {
	if t.order == nil {
		t.order = newOrder(t, false)
	}
	return t.order.seek(partition, key)
}
