package statestore

import (
	"bytes"
	"slices"
	"sort"
)

// order keeps the live rows of a table sorted: by (partition, key) for scans, by
// (key, partition) for timers, whose keys begin with their time.
//
// A sorted slice moves half its elements per insertion, and a tree is a lot of code. This is a
// slice of sorted chunks of at most maxChunk ids: a lookup is two binary searches, and an
// update shifts one chunk. It stores ids and reads the keys from the table.
type order struct {
	t        *Table
	keyFirst bool
	chunks   [][]uint32
}

const maxChunk = 512

// newOrder sorts the table's live rows.
func newOrder(t *Table, keyFirst bool) *order {
	o := &order{t: t, keyFirst: keyFirst}
	for refs := range slices.Chunk(new(Sorter).sort(t, flagLive, keyFirst), maxChunk/2) {
		chunk := make([]uint32, len(refs), maxChunk)
		for i, ref := range refs {
			chunk[i] = uint32(ref)
		}
		o.chunks = append(o.chunks, chunk)
	}
	return o
}

func (o *order) compare(a, b uint32) int {
	rowA, rowB := o.t.row(a), o.t.row(b)
	byPartition := int(rowPartition(rowA[rowMeta])) - int(rowPartition(rowB[rowMeta]))
	if !o.keyFirst && byPartition != 0 {
		return byPartition
	}
	if c := o.t.compareKeys(rowA, rowB); c != 0 {
		return c
	}
	return byPartition
}

// locate returns the chunk and index where id is or would be inserted.
func (o *order) locate(id uint32) (chunk, i int) {
	return o.search(func(other uint32) int { return o.compare(other, id) })
}

// seek finds the first row at or above (partition, key), for an order by
// partition.
func (o *order) seek(partition int32, key []byte) (chunk, i int) {
	var buf [inlineKey]byte
	return o.search(func(id uint32) int {
		row := o.t.row(id)
		if p := rowPartition(row[rowMeta]); p != partition {
			return int(p) - int(partition)
		}
		return bytes.Compare(o.t.keyBytes(row, &buf), key)
	})
}

// search finds the first row for which compare is not negative, or returns len(o.chunks), 0.
func (o *order) search(compare func(id uint32) int) (chunk, i int) {
	chunk = sort.Search(len(o.chunks), func(n int) bool { return compare(o.chunks[n][len(o.chunks[n])-1]) >= 0 })
	if chunk == len(o.chunks) {
		return chunk, 0
	}
	ids := o.chunks[chunk]
	return chunk, sort.Search(len(ids), func(n int) bool { return compare(ids[n]) >= 0 })
}

func (o *order) insert(id uint32) {
	chunk, i := o.locate(id)
	if chunk == len(o.chunks) {
		if chunk == 0 || len(o.chunks[chunk-1]) == maxChunk {
			o.chunks = append(o.chunks, append(make([]uint32, 0, maxChunk), id))
			return
		}
		o.chunks[chunk-1] = append(o.chunks[chunk-1], id)
		return
	}
	if c := o.chunks[chunk]; len(c) == maxChunk {
		upper := append(make([]uint32, 0, maxChunk), c[maxChunk/2:]...)
		o.chunks[chunk] = c[:maxChunk/2]
		o.chunks = slices.Insert(o.chunks, chunk+1, upper)
		if i > maxChunk/2 {
			chunk, i = chunk+1, i-maxChunk/2
		}
	}
	o.chunks[chunk] = slices.Insert(o.chunks[chunk], i, id)
}

// remove deletes an existing id.
func (o *order) remove(id uint32) {
	chunk, i := o.locate(id)
	o.chunks[chunk] = slices.Delete(o.chunks[chunk], i, i+1)
	if len(o.chunks[chunk]) == 0 {
		o.chunks = slices.Delete(o.chunks, chunk, chunk+1)
	}
}

// first returns the lowest live row.
func (o *order) first() (id uint32, ok bool) {
	if len(o.chunks) == 0 {
		return 0, false
	}
	return o.chunks[0][0], true
}
