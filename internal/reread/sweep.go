package reread

import (
	"slices"

	"github.com/millrace/millrace/operators/columnar"
)

// Sweep deletes the keys whose tombstones the reader of a compacted partition may have missed. The source sends no row
// again. Each worker instead reads which keys the partition still has, and deletes the others.
type Sweep struct {
	ID        uint64 // random, so that a repeated request is told from a new one
	Split     string
	Partition int32
	Key       []string // the table's key columns

	// The task that sweeps sets the rest, in its own copy.
	Own *Contents   `json:"-"` // of the partition, read after the sweep was asked for
	All []*Contents `json:"-"` // by partition, read at any time in this execution; nil until NeedsAll
	// NeedsAll is set by a filter that has met a row without a position, and had to keep it for lack of All.
	NeedsAll bool `json:"-"`
}

// Filter returns a function that reports whether a stored row must be deleted. The row has a key of these columns, and was
// read at a columnar.Origin.Rank and an offset. Rows from the offset before on are newer than the sweep.
//
// A row goes if compaction has removed its record, and no later record has its key. So a row stays if retention has removed
// its record. A row that an edit has copied from other state has no position. It goes if no partition has its key, unless
// retention has removed any record.
func (s *Sweep) Filter(key []columnar.Column, before int64) func(key []byte, origin, offset uint64) bool {
	hash, comparable := s.hasher(key)
	trimmed := slices.ContainsFunc(s.All, func(c *Contents) bool { return c.start > 0 })
	return func(key []byte, origin, offset uint64) bool {
		switch {
		case origin != 0:
			return int32(origin) == s.Partition && int64(offset) < before && s.Own.lacksOffset(int64(offset)) && !s.Own.hasKey(hash(key))
		case !comparable || trimmed || s.Own.start > 0:
			return false
		case s.All == nil:
			s.NeedsAll = true
			return false
		}
		h := hash(key)
		for partition, c := range s.All {
			if int32(partition) != s.Partition && c.hasKey(h) {
				return false
			}
		}
		return !s.Own.hasKey(h)
	}
}

// hasher returns a function that hashes an encoded key of these columns as Contents does. A join can have the columns in
// another order than the source. comparable is false if it lacks any of them.
func (s *Sweep) hasher(key []columnar.Column) (hash func([]byte) uint64, comparable bool) {
	var kinds []columnar.Kind
	for _, c := range key {
		kinds = append(kinds, c.Type.Kind)
	}
	var places []int
	for _, name := range s.Key {
		if i := slices.IndexFunc(key, func(c columnar.Column) bool { return c.Name == name }); i >= 0 {
			places = append(places, i)
		}
	}
	var ordered []byte
	return func(key []byte) uint64 {
		ordered = ordered[:0]
		for _, i := range places {
			ordered = append(ordered, valueIn(key, kinds, i)...)
		}
		return columnar.HashKey(ordered)
	}, len(places) == len(s.Key)
}

// Contents is which keys and offsets a partition has. It takes 8 bytes for a key, and 16 for a hole in the offsets.
// Once it is finished, it is safe for concurrent use.
type Contents struct {
	start, next int64
	holes       []int64  // the first offset of each hole, and the offset after it
	keys        []uint64 // hashes
	distinct    int      // the length of keys when they were last sorted
}

// NewContents returns the empty contents of a partition that begins at the offset start.
func NewContents(start int64) *Contents { return &Contents{start: start, next: start} }

// AddOffset adds the offset of a record. Offsets must not fall.
func (c *Contents) AddOffset(offset int64) {
	if offset > c.next {
		c.holes = append(c.holes, c.next, offset)
	}
	c.next = offset + 1
}

// AddKey adds the encoded key of a row or a tombstone.
func (c *Contents) AddKey(key []byte) {
	c.keys = append(c.keys, columnar.HashKey(key))
	if len(c.keys) > 2*c.distinct+1<<16 {
		c.sortKeys()
	}
}

// Finish ends the contents before an offset.
func (c *Contents) Finish(end int64) {
	c.AddOffset(end)
	c.sortKeys()
}

func (c *Contents) sortKeys() {
	slices.Sort(c.keys)
	c.keys = slices.Compact(c.keys)
	c.distinct = len(c.keys)
}

func (c *Contents) hasKey(hash uint64) bool {
	_, found := slices.BinarySearch(c.keys, hash)
	return found
}

// lacksOffset reports whether an offset lies in a hole. Offsets before the start and from the end on do not.
func (c *Contents) lacksOffset(offset int64) bool {
	bounds, _ := slices.BinarySearch(c.holes, offset+1)
	return bounds%2 == 1
}
