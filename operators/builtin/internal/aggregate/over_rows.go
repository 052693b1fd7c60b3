package aggregate

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// The state of over has a key for each copy of a row:
//
//	by | the rest of the input's key | all values | offset of the values, uint32 | the number of the copy, uint32
//
// So a partition is one range, in which the old and the new row of a key are adjacent. The blob has the results that were
// emitted. These are the words:
const (
	overCopies = iota // in copy 0: how many copies the input has; can be negative within an epoch
	overStatus
	overID
	overWords
)

// The sizes of a key's end: all after the values, and the number of the copy.
const overKeySuffix, overCopySize = 8, 4

var overLayout = statestore.Layout{Words: overWords + 1, Blobs: 1}

// Values of overStatus.
const (
	notEmitted = iota
	wasEmitted
	hasFailed
)

// overValues returns the encoded row in a key.
func overValues(key []byte) []byte {
	end := len(key) - overKeySuffix
	return key[binary.BigEndian.Uint32(key[end:]):end]
}

// overRows is an in-memory copy of the state of some partitions. Small partitions are computed together, to fill
// a batch.
type overRows struct {
	operator.Strays
	partitions []overPartition
	entries    []overEntry
	first      int    // the entry of the last copy 0
	block      []byte // the block that receives the bytes of new entries
	bytes      int    // the size of all entries
	unsorted   bool   // the entries of a partition are not in the order of their keys; see addValues
}

type overPartition struct {
	key            []byte
	statePartition int32
	from, to       int             // its entries
	ids            map[uint64]bool // the IDs that are taken, also by rows that are not loaded; see number
}

// overEntry is a copy of a row that the input has, or has had.
type overEntry struct {
	data     []byte // the key, and then the emitted results
	id       uint64
	keySize  uint32
	status   uint8
	present  bool
	onlyRead bool // it is loaded for the results of other rows, and its own results cannot be computed
}

func (e *overEntry) key() []byte     { return e.data[:e.keySize] }
func (e *overEntry) values() []byte  { return overValues(e.key()) }
func (e *overEntry) results() []byte { return e.data[e.keySize:] }

func (e *overEntry) isFirstCopy() bool {
	return binary.BigEndian.Uint32(e.data[e.keySize-overCopySize:]) == 0
}

// identity returns the part of the key that holds the input's key.
func (e *overEntry) identity() []byte { return e.data[:int(e.keySize)-overKeySuffix-len(e.values())] }

func (r *overRows) reset() {
	clear(r.entries)
	clear(r.partitions)
	*r = overRows{Strays: r.Strays, partitions: r.partitions[:0], entries: r.entries[:0], block: r.block[:0]}
}

func (r *overRows) full() bool {
	return len(r.entries) >= verb.ResultBatch || r.bytes >= verb.ResultBytes
}

// keep returns a copy of a key and results. Blocks spare a large partition the copies of a growing slice.
func (r *overRows) keep(key, results []byte) []byte {
	size := len(key) + len(results)
	if size > cap(r.block)-len(r.block) {
		r.block = make([]byte, 0, max(size, verb.ResultBytes))
	}
	r.block = append(append(r.block, key...), results...)
	r.bytes += size
	return r.block[len(r.block)-size:]
}

// begin adds a partition.
func (r *overRows) begin(statePartition int32, key []byte) {
	r.partitions = append(r.partitions, overPartition{key: r.keep(key, nil), statePartition: statePartition, from: len(r.entries), to: len(r.entries)})
}

// continues reports whether a key of the state belongs to the last partition.
func (r *overRows) continues(key []byte) bool {
	return len(r.partitions) > 0 && bytes.HasPrefix(key, r.partitions[len(r.partitions)-1].key)
}

// add appends the next stored row of the last partition. Copy 0 creates an entry for each copy that the input has. A
// stored row with a higher copy number then replaces its entry.
func (r *overRows) add(key []byte, page *statestore.Table, s statestore.Slot) {
	w, numberAt := page.Words()[s:], len(key)-overCopySize
	e := overEntry{data: r.keep(key, page.Blob(s, 0)), id: w[overID], keySize: uint32(len(key)), status: uint8(w[overStatus])}
	switch number := int(binary.BigEndian.Uint32(key[numberAt:])); {
	case number == 0:
		r.NoteCount(w[overCopies])
		r.first, e.present = len(r.entries), int64(w[overCopies]) > 0
		r.append(e)
		for n := int64(1); n < int64(w[overCopies]); n++ {
			further := overEntry{data: r.keep(key, nil), keySize: e.keySize, present: true}
			binary.BigEndian.PutUint32(further.data[numberAt:], uint32(n))
			r.append(further)
		}
	case r.first+number < len(r.entries):
		e.present = true
		r.entries[r.first+number] = e
	default:
		r.append(e)
	}
}

func (r *overRows) append(e overEntry) {
	if len(r.entries) == cap(r.entries) {
		r.entries = slices.Grow(r.entries, len(r.entries)) // append would add only a quarter
	}
	r.entries = append(r.entries, e)
	r.partitions[len(r.partitions)-1].to++
}

// number gives each new entry an ID that is free in its partition: the row's hash, or the next number.
func (r *overRows) number() {
	if r.unsorted {
		r.sortByValues()
	}
	for n, p := range r.partitions {
		entries, taken := r.entries[p.from:p.to], p.ids
		if taken == nil {
			taken = make(map[uint64]bool, len(entries))
			r.partitions[n].ids = taken
		}
		for _, e := range entries {
			if e.status != notEmitted {
				taken[e.id] = true
			}
		}
		for i := range entries {
			e := &entries[i]
			if e.status != notEmitted {
				continue
			}
			e.id = table.RowHash(e.values())
			if i > 0 && bytes.Equal(e.values(), entries[i-1].values()) {
				e.id = entries[i-1].id
			}
			for taken[e.id] {
				e.id++
			}
			taken[e.id] = true
		}
	}
}
