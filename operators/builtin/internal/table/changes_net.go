package table

import (
	"bytes"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
)

// NetChanges consolidates an epoch's changes to a table.
//
// A key's changes can come from several tasks in any order: an insert can precede the
// retraction of the row it replaces, and the two can be equal. Only each row's sum counts:
// +1 is an insert, -1 a retraction. At the end of an epoch a key has at most one of each.
type NetChanges struct {
	// Keys are the distinct keys, in order of arrival. The methods identify a key by its index in Keys.
	Keys columnar.Keys

	index      []uint64 // the low half of a key's hash << 32 | its index + 1; linear probing
	prefetched uint64   // keeps the loads of Add from being optimized away
	newest     []int32  // by key: 1 + the index of its newest row, or 0
	rows       byteStrings
	sums       []rowSum // by row
}

// rowSum is a link in the chain of one key's rows. A row leaves the chain when its sum is 0.
type rowSum struct {
	sum   int32
	older int32 // 1 + the index of the next row in the chain, or 0
}

// Add records the changes of a batch, under the given keys. It takes the keys' partitions from b.Keys.
func (n *NetChanges) Add(b *columnar.Batch, keys, rows *columnar.Keys) {
	n.reserve(b.Len(), len(keys.Data), len(rows.Data))
	mask, sum := uint64(len(n.index)-1), uint64(0)
	for i := range b.Selected() { // no branch depends on these loads, so they overlap
		sum += n.index[keys.Hash[i]&mask]
	}
	n.prefetched = sum
	for i := range b.Selected() {
		hash, key := keys.Hash[i], keys.Key(i)
		entry := n.probe(hash, key)
		if *entry == 0 {
			*entry = n.addKey(b.Keys.Partition[i], hash, key)
		}
		delta := int32(1)
		if b.Back != nil && b.Back[i] {
			delta = -1
		}
		n.count(int32(*entry)-1, rows.Key(i), delta)
	}
}

// Put records an insert of row under a key, or a delete of the key if row is nil. The key must have no change yet.
func (n *NetChanges) Put(partition int32, key, row []byte) {
	n.reserve(1, len(key), len(row))
	hash, delta := columnar.HashKey(key), int32(1)
	entry := n.probe(hash, key)
	if *entry == 0 {
		*entry = n.addKey(partition, hash, key)
	}
	if row == nil {
		delta = -1
	}
	n.count(int32(*entry)-1, row, delta)
}

// addKey appends a key, and returns the entry to store for it in n.index.
func (n *NetChanges) addKey(partition int32, hash uint64, key []byte) uint64 {
	k := &n.Keys
	k.Data = append(k.Data, key...)
	k.Off = append(k.Off, int32(len(k.Data)))
	k.Hash = append(k.Hash, hash)
	k.Partition = append(k.Partition, partition)
	n.newest = append(n.newest, 0)
	return hash<<32 | uint64(len(n.newest))
}

// reserve makes room for more changes, whose keys and rows have the given sizes.
func (n *NetChanges) reserve(more, keyBytes, rowBytes int) {
	k := &n.Keys
	if len(k.Off) == 0 {
		k.Off = append(k.Off, 0)
	}
	k.Off = double(k.Off, more)
	k.Data = double(k.Data, keyBytes)
	k.Hash = double(k.Hash, more)
	k.Partition = double(k.Partition, more)
	n.newest = double(n.newest, more)
	n.sums = double(n.sums, more)
	n.rows.ends = double(n.rows.ends, more)
	n.rows.data = double(n.rows.data, rowBytes)
	size := max(len(n.index), 16)
	for size < 2*(n.Len()+more) {
		size *= 2
	}
	if size == len(n.index) {
		return
	}
	n.index = slices.Grow(n.index[:0], size)[:size]
	clear(n.index)
	for k, hash := range n.Keys.Hash {
		*n.probe(hash, n.Keys.Key(int32(k))) = hash<<32 | uint64(k+1)
	}
}

// double makes room for more elements. append would add only a quarter, and so copy a large epoch
// four times over.
func double[T any](s []T, more int) []T {
	if len(s)+more <= cap(s) {
		return s
	}
	return append(make([]T, 0, 2*len(s)+more), s...)
}

// probe returns a key's entry in n.index, or the empty entry in which the key belongs.
func (n *NetChanges) probe(hash uint64, key []byte) *uint64 {
	for at, mask := hash, uint64(len(n.index)-1); ; at++ {
		e := &n.index[at&mask]
		if *e == 0 || uint32(*e>>32) == uint32(hash) && bytes.Equal(n.Keys.Key(int32(*e)-1), key) {
			return e
		}
	}
}

// count adds delta to the sum of a row of key k.
func (n *NetChanges) count(k int32, row []byte, delta int32) {
	for link := &n.newest[k]; *link > 0; link = &n.sums[*link-1].older {
		s := &n.sums[*link-1]
		if bytes.Equal(n.rows.get(int(*link-1)), row) {
			if s.sum += delta; s.sum == 0 {
				*link = s.older
			}
			return
		}
	}
	n.rows.add(row)
	n.sums = append(n.sums, rowSum{delta, n.newest[k]})
	n.newest[k] = int32(len(n.sums))
}

// Len returns the number of keys.
func (n *NetChanges) Len() int { return len(n.newest) }

// Find returns the index of a key, or -1.
func (n *NetChanges) Find(hash uint64, key []byte) int32 {
	if n.Len() == 0 {
		return -1
	}
	return int32(*n.probe(hash, key)) - 1
}

// Changed reports whether any change of key k remains.
func (n *NetChanges) Changed(k int32) bool { return n.newest[k] > 0 }

// AppendChanged appends the indexes of the keys whose changes have not cancelled out.
func (n *NetChanges) AppendChanged(keys []int32) []int32 {
	for k := range int32(n.Len()) {
		if n.Changed(k) {
			keys = append(keys, k)
		}
	}
	return keys
}

// Forget removes the changes of key k.
func (n *NetChanges) Forget(k int32) { n.newest[k] = 0 }

// Rows returns the row that key k retracts and the row that it inserts. Either can be nil.
func (n *NetChanges) Rows(k int32) (old, now []byte) {
	for i := n.newest[k]; i > 0; i = n.sums[i-1].older {
		net := &now
		if n.sums[i-1].sum < 0 {
			net = &old
		}
		// If the input has two rows with one key, the greater row wins, so the result does not depend on arrival order.
		if row := n.rows.get(int(i - 1)); *net == nil || bytes.Compare(row, *net) > 0 {
			*net = row
		}
	}
	return old, now
}

// Reset removes all changes and keeps the memory.
func (n *NetChanges) Reset() {
	k := &n.Keys
	k.Off = k.Off[:0]
	k.Data = k.Data[:0]
	k.Hash = k.Hash[:0]
	k.Partition = k.Partition[:0]
	n.index = n.index[:0]
	n.newest = n.newest[:0]
	n.sums = n.sums[:0]
	n.rows.ends = n.rows.ends[:0]
	n.rows.data = n.rows.data[:0]
}

// byteStrings packs many strings into one buffer.
type byteStrings struct {
	ends []int
	data []byte
}

func (b *byteStrings) add(s []byte) {
	b.data = append(b.data, s...)
	b.ends = append(b.ends, len(b.data))
}

func (b *byteStrings) get(i int) []byte {
	from := 0
	if i > 0 {
		from = b.ends[i-1]
	}
	return b.data[from:b.ends[i]]
}
