package statestore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"sort"
)

// order keeps the live rows of a table sorted by key: each partition on its own for scans, and all
// together for timers, whose keys begin with their time. Partitions then break ties.
//
// A sorted slice moves half its elements per insertion, and a tree is a lot of code. This is a
// slice of sorted chunks: a lookup is two binary searches, and an update shifts one chunk. Reading a key
// from the table costs up to two cache misses, so a chunk has a copy of its lower bound, and a
// digit of each key (see Sorter) that decides most comparisons.
type order struct {
	t        *Table
	together bool
	lists    [][]chunk // by partition, or one
}

// chunk holds the rows from its bound up to that of the next chunk. It is never empty.
type chunk struct {
	low    bound    // zero in the first chunk
	shared int      // the number of leading bytes that the two bounds have in common
	refs   []uint64 // digit<<32 | id; digits begin after the shared bytes
}

// bound is a place in an order.
type bound struct {
	key       []byte
	partition int32
}

func (b bound) compare(other bound) int {
	if c := bytes.Compare(b.key, other.key); c != 0 {
		return c
	}
	return cmp.Compare(b.partition, other.partition)
}

const (
	maxChunk   = 256
	orderBytes = 12 // per row, in chunks that are two thirds full
)

// newOrder sorts the table's live rows.
func newOrder(t *Table, together bool) *order {
	o := &order{t: t, together: together}
	for refs := new(Sorter).sort(t, flagLive, together); len(refs) > 0; {
		list := o.listOf(uint32(refs[0]))
		n := sort.Search(len(refs), func(i int) bool {
			return o.listIndex(o.partitionOf(uint32(refs[i]))) > o.listIndex(o.partitionOf(uint32(refs[0])))
		})
		for part := range slices.Chunk(refs[:n], maxChunk/2) {
			*list = append(*list, chunk{refs: part})
			o.setBound(*list, len(*list)-1)
		}
		for i := range *list {
			o.setDigits(*list, i)
		}
		refs = refs[n:]
	}
	return o
}

func (o *order) listIndex(partition int32) int {
	if o.together {
		return 0
	}
	return int(partition)
}

// list returns the chunks that hold a partition's rows.
func (o *order) list(partition int32) *[]chunk {
	for len(o.lists) <= o.listIndex(partition) {
		o.lists = append(o.lists, nil)
	}
	return &o.lists[o.listIndex(partition)]
}

func (o *order) listOf(id uint32) *[]chunk { return o.list(o.partitionOf(id)) }

func (o *order) partitionOf(id uint32) int32 { return rowPartition(o.t.rows[id*o.t.width+rowMeta]) }

// boundOf returns the place of a row. Its key is in buf or in the table.
func (o *order) boundOf(id uint32, buf *[inlineKey]byte) bound {
	row := o.t.row(id)
	return bound{o.t.keyBytes(row, buf), rowPartition(row[rowMeta])}
}

// setBound makes a chunk's first row its bound.
func (o *order) setBound(list []chunk, at int) {
	list[at].low = bound{}
	if at > 0 {
		id := uint32(list[at].refs[0])
		list[at].low = bound{o.t.appendKey(nil, o.t.row(id)), o.partitionOf(id)}
	}
}

// setDigits adapts a chunk to its bounds.
func (o *order) setDigits(list []chunk, at int) {
	c := &list[at]
	c.shared = 0
	if at+1 < len(list) {
		for high := list[at+1].low.key; c.shared < min(len(c.low.key), len(high)) && c.low.key[c.shared] == high[c.shared]; {
			c.shared++
		}
	}
	for i, ref := range c.refs {
		word, _ := o.t.keyWord(uint32(ref), c.shared)
		c.refs[i] = word>>32<<32 | uint64(uint32(ref))
	}
}

// locate returns the chunk of a non-empty list whose bounds include b, b's digit as a ref without id,
// and the index of the first ref that is not below it.
func locate(list []chunk, b bound) (at int, digit uint64, i int) {
	at = sort.Search(len(list)-1, func(n int) bool { return list[n+1].low.compare(b) > 0 })
	var padded [digitBytes]byte
	copy(padded[:], b.key[list[at].shared:])
	digit = uint64(binary.BigEndian.Uint32(padded[:])) << 32
	i, _ = slices.BinarySearch(list[at].refs, digit)
	return at, digit, i
}

// search is like locate, but i is that of the first row at or above b. It can be the chunk's length.
func (o *order) search(list []chunk, b bound) (at int, digit uint64, i int) {
	at, digit, i = locate(list, b)
	rest := list[at].refs[i:]
	ties := sort.Search(len(rest), func(n int) bool { return rest[n]>>32 > digit>>32 })
	var buf [inlineKey]byte
	return at, digit, i + sort.Search(ties, func(n int) bool { return o.boundOf(uint32(rest[n]), &buf).compare(b) >= 0 })
}

func (o *order) insert(id uint32) {
	list := o.listOf(id)
	if len(*list) == 0 {
		*list = append(*list, chunk{})
	}
	var buf [inlineKey]byte
	at, digit, i := o.search(*list, o.boundOf(id, &buf))
	c := &(*list)[at]
	if c.refs = slices.Insert(c.refs, i, digit|uint64(id)); len(c.refs) < maxChunk {
		return
	}
	upper := append(make([]uint64, 0, maxChunk), c.refs[maxChunk/2:]...)
	c.refs = c.refs[:maxChunk/2]
	*list = slices.Insert(*list, at+1, chunk{refs: upper})
	o.setBound(*list, at+1)
	o.setDigits(*list, at)
	o.setDigits(*list, at+1)
}

// remove deletes an existing id.
func (o *order) remove(id uint32) {
	list := o.listOf(id)
	var buf [inlineKey]byte
	at, digit, i := locate(*list, o.boundOf(id, &buf))
	c := &(*list)[at]
	i += slices.Index(c.refs[i:], digit|uint64(id))
	if c.refs = slices.Delete(c.refs, i, i+1); len(c.refs) > 0 {
		return
	}
	if *list = slices.Delete(*list, at, at+1); len(*list) > 0 {
		o.setBound(*list, 0)
		o.setDigits(*list, max(at-1, 0))
	}
}

// from returns the ids of a partition's rows in order, from the first whose key is not below key.
func (o *order) from(partition int32, key []byte) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		list := *o.list(partition)
		if len(list) == 0 {
			return
		}
		for at, _, i := o.search(list, bound{key, partition}); at < len(list); at, i = at+1, 0 {
			for _, ref := range list[at].refs[i:] {
				if !yield(uint32(ref)) {
					return
				}
			}
		}
	}
}

// before returns the last of a partition's rows whose key is below key; nil is above all keys.
func (o *order) before(partition int32, key []byte) (id uint32, ok bool) {
	list := *o.list(partition)
	at, i := len(list), 0
	if key != nil && len(list) > 0 {
		at, _, i = o.search(list, bound{key, partition})
	}
	if i == 0 {
		if at == 0 {
			return 0, false
		}
		at, i = at-1, len(list[at-1].refs)
	}
	return uint32(list[at].refs[i-1]), true
}

// first returns the lowest live row of an order that keeps all partitions together.
func (o *order) first() (id uint32, ok bool) {
	if list := *o.list(0); len(list) > 0 {
		return uint32(list[0].refs[0]), true
	}
	return 0, false
}
