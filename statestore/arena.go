package statestore

import "slices"

// arena holds the byte strings of one table: keys too long for a row, and blobs.
// A ref names a string; 0 is the absent string:
//
//	chunk, from 1 (24 bits)   offset (16)   length (24)
//
// One slice would be held twice whenever it grows, so the strings lie in chunks. Only the last
// chunk grows, and a string longer than chunkBytes has a chunk of its own.
//
// Strings are append-only, except those added in the open epoch (see mutable). The undo list
// therefore saves refs, not bytes, and an abort truncates the arena to its length at the start
// of the epoch. Replaced and freed strings remain garbage until a compaction between epochs.
type arena struct {
	chunks [][]byte
	size   int // capacity of the chunks
	used   int // bytes of strings
	dead   int // the part of used that is garbage

	start   uint64 // the lowest ref of the open epoch; lower ones are immutable
	atStart struct{ chunks, lastLen, used, dead int }
	room    map[uint64]int // the capacity of strings that the open epoch keeps replacing, by their refs without the length
}

const (
	refLenBits    = 24
	refChunkShift = refLenBits + 16
	chunkBytes    = 1 << (refChunkShift - refLenBits)
	// maxString is the longest key or blob.
	maxString = 1<<refLenBits - 1
	// maxChunks leaves room for the strings of a row. It is far above any memory budget.
	maxChunks = 1<<(64-refChunkShift) - 1<<16
	// minRoom is the length from which replace reuses a string's memory. Shorter garbage is no larger than the rows that make it.
	minRoom = 256
	// noRef never equals a valid ref.
	noRef = 1<<64 - 1
)

// add copies a string. One that is longer than maxString must be read with whole.
func (a *arena) add(b []byte) uint64 {
	ref, room := a.alloc(len(b))
	copy(room, b)
	return ref
}

// alloc adds a string of undefined content.
func (a *arena) alloc(n int) (ref uint64, room []byte) {
	last := len(a.chunks) - 1
	if last < 0 || len(a.chunks[last])+n >= min(cap(a.chunks[last])+1, chunkBytes) {
		last = a.grow(n)
	}
	off := len(a.chunks[last])
	a.chunks[last] = a.chunks[last][:off+n]
	a.used += n
	return uint64(last+1)<<refChunkShift | uint64(off)<<refLenBits | uint64(min(n, maxString)), a.chunks[last][off:]
}

// replace is drop and alloc, but the new string may begin where the old one does. A string that changes again and again
// in one epoch gets room to grow, so that it leaves garbage in proportion to its length, and not to its versions.
func (a *arena) replace(old uint64, n int) (ref uint64, room []byte) {
	a.drop(old)
	if n < minRoom || old&maxString < minRoom || !a.mutable(old) { // an empty string has the place of the next
		return a.alloc(n)
	}
	place := old &^ maxString
	if n > a.room[place] {
		capacity := min(n+n/2, maxString)
		delete(a.room, place)
		ref, _ = a.alloc(capacity)
		a.drop(ref)
		if a.room == nil {
			a.room = map[uint64]int{}
		}
		place = ref &^ maxString
		a.room[place] = capacity
	}
	a.dead -= n
	ref = place | uint64(n)
	return ref, a.get(ref)
}

// grow returns the index of a last chunk that has room for n bytes.
func (a *arena) grow(n int) int {
	last, capacity := len(a.chunks)-1, max(n, 32)
	if last >= 0 {
		c := a.chunks[last]
		if len(c)+n < chunkBytes {
			a.resize(last, min(max(len(c)+n, cap(c)+cap(c)/2), chunkBytes))
			return last
		}
		if cap(c)-len(c) > cap(c)/8 {
			a.resize(last, len(c))
		}
		if n < chunkBytes/8 {
			capacity = chunkBytes
		}
	}
	a.chunks = append(a.chunks, make([]byte, 0, capacity))
	a.size += capacity
	return last + 1
}

func (a *arena) resize(chunk, capacity int) {
	a.size += capacity - cap(a.chunks[chunk])
	a.chunks[chunk] = append(make([]byte, 0, capacity), a.chunks[chunk]...)
}

// get returns the string of a ref; it is nil only for ref 0.
func (a *arena) get(ref uint64) []byte {
	if ref == 0 {
		return nil
	}
	off, n := ref>>refLenBits&(chunkBytes-1), ref&maxString
	return a.chunks[ref>>refChunkShift-1][off : off+n : off+n]
}

// whole is get for the encoded value of a raw row, which can hold several blobs of maxString.
func (a *arena) whole(ref uint64) []byte {
	if ref&maxString == maxString {
		return a.chunks[ref>>refChunkShift-1]
	}
	return a.get(ref)
}

// mutable reports whether the string was added in the open epoch, so no older state
// refers to it.
func (a *arena) mutable(ref uint64) bool { return ref >= a.start && ref != 0 }

func (a *arena) drop(ref uint64) { a.dead += int(ref & maxString) }

func (a *arena) commit() {
	a.room = nil
	s := &a.atStart
	s.chunks = len(a.chunks)
	s.lastLen = 0
	s.used = a.used
	s.dead = a.dead
	if s.chunks > 0 {
		s.lastLen = len(a.chunks[s.chunks-1])
	}
	a.start = uint64(s.chunks)<<refChunkShift + uint64(min(s.lastLen, chunkBytes))<<refLenBits
}

func (a *arena) abort() {
	a.room = nil
	s := &a.atStart
	for _, c := range a.chunks[s.chunks:] {
		a.size -= cap(c)
	}
	a.chunks = slices.Delete(a.chunks, s.chunks, len(a.chunks))
	a.used = s.used
	a.dead = s.dead
	if s.chunks > 0 {
		a.chunks[s.chunks-1] = a.chunks[s.chunks-1][:s.lastLen]
	}
}

// needsCompaction reports whether garbage exceeds both 64 KiB and half of the arena.
func (a *arena) needsCompaction() bool { return a.dead > 64<<10 && a.dead > a.used/2 }

// emptied returns an empty arena that reuses a's first chunk, if that is small.
func (a *arena) emptied() arena {
	if len(a.chunks) == 0 || cap(a.chunks[0]) > chunkBytes {
		return arena{}
	}
	return arena{chunks: [][]byte{a.chunks[0][:0]}, size: cap(a.chunks[0])}
}

// copyFrom makes a a copy of from in which every string is mutable. It reuses a's chunks.
func (a *arena) copyFrom(from *arena) {
	old := a.chunks
	*a = arena{chunks: make([][]byte, len(from.chunks)), used: from.used, dead: from.dead}
	for i, c := range from.chunks {
		if i < len(old) && cap(old[i]) >= len(c) {
			a.chunks[i] = append(old[i][:0], c...)
		} else {
			a.chunks[i] = slices.Clone(c)
		}
		a.size += cap(a.chunks[i])
	}
}

// drain is an arena whose strings move elsewhere. It frees each chunk when its last string has
// left, so that a large table is not held twice.
type drain struct {
	arena
	left []int32 // strings per chunk
}

// drain takes the table's arena away. Rows end with the given number of blobs.
func (t *Table) drain(blobs int) *drain {
	d := &drain{t.arena, make([]int32, len(t.arena.chunks))}
	t.arena = arena{}
	t.eachRef(blobs, func(ref *uint64) { d.left[*ref>>refChunkShift-1]++ })
	for i, n := range d.left {
		if n == 0 {
			d.chunks[i] = nil
		}
	}
	return d
}

// take returns a string. It must be called once for each.
func (d *drain) take(ref uint64) []byte {
	b, chunk := d.whole(ref), ref>>refChunkShift-1
	if d.left[chunk]--; d.left[chunk] == 0 {
		d.chunks[chunk] = nil
	}
	return b
}

// eachRef calls fn for every word of the table's rows that refers to a string.
func (t *Table) eachRef(blobs int, fn func(ref *uint64)) {
	for id := range t.next {
		row := t.row(id)
		if row[rowMeta] == 0 { // free
			continue
		}
		if row[rowMeta]&keyLenMask == longKey<<keyLenShift {
			fn(&row[rowKey1])
		}
		for i := len(row) - blobs; i < len(row); i++ {
			if row[i] != 0 {
				fn(&row[i])
			}
		}
	}
}

// compact rewrites the arena without its garbage. No undo record may hold a ref.
func (t *Table) compact() {
	old := t.drain(t.family.layout.Blobs)
	t.eachRef(t.family.layout.Blobs, func(ref *uint64) { *ref = t.arena.add(old.take(*ref)) })
	if !t.family.view.task.derived {
		t.arena.commit()
	}
}
