package statestore

import (
	"slices"

	"github.com/zeebo/xxh3"
)

// In a loop over rows, a mispredicted branch that depends on a load stalls all later loads. The loops
// here only load, so the CPU keeps a dozen loads in flight. They cost 2 ns per row and hide most of
// the latency at a million keys.

// PrefetchRows is the number of rows to load ahead. Many more would push each other's pages out of
// the TLB before they are used.
const PrefetchRows = 256

// largeIndex is the index size from which loading ahead pays off. It does even if the table
// fits in the L2 cache, because decoding the next batch evicts it.
const largeIndex = 1 << 10

// Prefetch loads rows and their keys into the CPU's cache. It pays before reading up to PrefetchRows
// slots that are not in the order of their memory, such as sorted ones.
func (t *Table) Prefetch(slots []Slot) {
	if len(t.idx.entries) < largeIndex {
		return
	}
	rows, last := t.rows, t.width-1
	var sum uint64
	for _, s := range slots {
		sum += rows[s-rowHeader] + rows[s-rowHeader+last]
	}
	if t.arena.used > 0 {
		for _, s := range slots {
			if row := rows[s-rowHeader : s]; row[rowMeta]&keyLenMask == longKey<<keyLenShift {
				key := t.arena.get(row[rowKey1])
				sum += uint64(key[0] + key[len(key)-1])
			}
		}
	}
	t.prefetched = sum
}

// PrefetchBlobs is like Prefetch, but loads the first blob of each row in place of its key. It accepts the slot 0, and
// the view that Changed returns.
func (t *Table) PrefetchBlobs(slots []Slot) {
	if t.arena.used < chunkBytes || t.family.layout.Blobs == 0 || len(t.rows) == 0 {
		return
	}
	var refs [PrefetchRows]uint64
	var sum uint64
	rows, blob := t.rows, t.blobAt(0, 0)
	for part := range slices.Chunk(slots, len(refs)) {
		for i, s := range part {
			sum += rows[s]
			refs[i] = rows[s+blob]
		}
		n := 0
		for i, s := range part { // skips absent rows and blobs without a branch
			refs[n] = refs[i]
			n += int(min(uint64(s), refs[i]&maxString, 1))
		}
		sum += t.arena.prefetch(refs[:n])
	}
	t.prefetched = sum
}

// prefetch loads both ends of some strings that are not empty. It tolerates the outdated refs of free rows.
func (a *arena) prefetch(refs []uint64) (sum uint64) {
	for _, ref := range refs {
		chunk, first := ref>>refChunkShift-1, ref>>refLenBits&(chunkBytes-1)
		last := first + ref&maxString - 1
		if chunk < uint64(len(a.chunks)) && last < uint64(len(a.chunks[chunk])) {
			sum += uint64(a.chunks[chunk][first] + a.chunks[chunk][last])
		}
	}
	return sum
}

// prefetch loads the memory that a lookup of the first selected keys will read. scratch must be as long
// as sel and is overwritten.
func (t *Table) prefetch(hashes []uint64, sel []int32, scratch []Slot) {
	entries, mask := t.idx.entries, t.idx.mask
	if len(entries) < largeIndex {
		return
	}
	scratch = scratch[:min(len(sel), PrefetchRows)]
	for j := range scratch {
		tag := uint32(hashes[sel[j]])
		e := entries[tag&mask]
		id := max(uint32(e), 1) - 1
		if uint32(e>>32) != tag {
			id = 0 // another key's row is not worth a load
		}
		scratch[j] = id*t.width + rowHeader
	}
	t.Prefetch(scratch)
}

// PrefetchRecords loads the index entries that Restore will read for the first PrefetchRows of some changelog keys.
// It changes no state, and ignores a key that Restore would reject.
func (t *Task) PrefetchRecords(keys [][]byte) {
	var entries [PrefetchRows]*uint64
	var table *Table
	n := 0
	for _, key := range keys[:min(len(keys), len(entries))] {
		rec, err := parseKey(key)
		if err != nil {
			continue
		}
		if table == nil || !table.holds(rec) {
			table = t.tableOf(rec)
		}
		if table != nil && len(table.idx.entries) >= largeIndex {
			entries[n] = &table.idx.entries[uint32(xxh3.Hash(rec.user))&table.idx.mask]
			n++
		}
	}
	var sum uint64
	for _, entry := range entries[:n] {
		sum += *entry
	}
	t.prefetched = sum
}

// holds reports whether a changelog record belongs to the table.
func (t *Table) holds(rec recordKey) bool {
	return t.ns == rec.ns && t.family.space == rec.space && t.family.view.operator == string(rec.operator)
}

// tableOf returns the table of a changelog record, or nil if that does not exist yet.
func (t *Task) tableOf(rec recordKey) *Table {
	if v := t.views[string(rec.operator)]; v != nil && v.spaces[rec.space] != nil {
		return v.spaces[rec.space].by[rec.ns]
	}
	return nil
}

// prefetchTouched loads the rows of the first records in a part of the undo list.
func (t *Table) prefetchTouched(undo []uint64) {
	if len(t.idx.entries) < largeIndex {
		return
	}
	var slots [PrefetchRows]Slot
	n := min(len(undo), len(slots))
	for i, entry := range undo[:n] {
		slots[i] = uint32(entry)*t.width + rowHeader
	}
	t.Prefetch(slots[:n])
}
