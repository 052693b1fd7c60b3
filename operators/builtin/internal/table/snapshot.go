package table

import (
	"bytes"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// snapshot stages the rows of a source that is read in full (see operators.Completer).
//
// Nothing is applied until the snapshot is complete, so neither readers nor recovery see
// half a file. Unchanged rows are only marked, so a file with one changed row costs one
// state change. Within a snapshot, a key's last row wins.
type snapshot struct {
	number int64
	same   SlotSet // table rows that are unchanged in the snapshot
	waits  SlotSet // table rows whose replacement is staged below

	// New and changed rows, in snapshot order.
	keys    statestore.Keys
	values  byteStrings
	deletes []bool
}

// SlotSet is a set of a table's slots.
type SlotSet []uint64

// Has reports whether the set contains a slot.
func (s SlotSet) Has(at statestore.Slot) bool {
	return int(at/64) < len(s) && s[at/64]&(1<<(at%64)) != 0
}

// Add inserts a slot.
func (s *SlotSet) Add(at statestore.Slot) {
	for int(at/64) >= len(*s) {
		*s = append(*s, 0)
	}
	(*s)[at/64] |= 1 << (at % 64)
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

// read stages rows of a snapshot.
func (l *Latest) read(b *columnar.Batch, sel []int32) {
	if l.snapshot.number != b.Pos.Reading {
		l.snapshot = snapshot{number: b.Pos.Reading}
	}
	r := &l.snapshot
	for _, i := range sel {
		gone := b.Back != nil && b.Back[i]
		key, values := b.Keys.Key(i), l.values.Key(i)
		if at, ok := l.rows.Find(b.Keys.Partition[i], key); ok && !r.waits.Has(at) {
			if !gone && l.rows.Words()[at+latestKind] == holdsRow && bytes.Equal(l.rows.Blob(at, latestValues), values) {
				r.same.Add(at)
				continue
			}
			r.waits.Add(at)
		}
		if len(r.keys.Off) == 0 {
			r.keys.Off = append(r.keys.Off, 0)
		}
		r.keys.Data = append(r.keys.Data, key...)
		r.keys.Off = append(r.keys.Off, int32(len(r.keys.Data)))
		r.keys.Hash = append(r.keys.Hash, b.Keys.Hash[i])
		r.keys.Partition = append(r.keys.Partition, b.Keys.Partition[i])
		r.values.add(values)
		r.deletes = append(r.deletes, gone)
	}
}

// Complete implements operators.Completer: it replaces the table with the snapshot.
func (l *Latest) Complete(number int64) error {
	if l.snapshot.number != number {
		l.snapshot = snapshot{} // this task received none of its rows
	}
	r := &l.snapshot
	l.rows = l.state.At(0)
	had := r.same
	for i := range r.deletes {
		if err := l.rows.Upsert(&r.keys, []int32{int32(i)}, l.one[:]); err != nil {
			return err
		}
		at := l.one[0]
		had.Add(at)
		words := l.rows.Words()[at:][:latestWords]
		clear(words)
		words[latestKind] = holdsRow
		if r.deletes[i] {
			words[latestKind] = isDeleted
		}
		if err := l.rows.SetBlob(at, latestValues, r.values.get(i)); err != nil {
			return err
		}
	}
	l.slots = l.rows.Slots(l.slots[:0])
	for _, at := range l.slots {
		if !had.Has(at) || l.rows.Words()[at+latestKind] != holdsRow {
			if err := l.rows.Remove(at); err != nil {
				return err
			}
		}
	}
	l.snapshot = snapshot{}
	return nil
}

var _ operators.Completer = (*Latest)(nil)
