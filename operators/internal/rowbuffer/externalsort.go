package rowbuffer

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// externalSort sorts any number of rows by event time and Block.compare. Each is a key in state, so the
// store does the sorting, on disk if it must. That costs several times as much as a pane.
//
// A key is the event time followed by the tie key. Its value is the number of copies, and the row.
type externalSort struct {
	state  *store
	codec  *rowCodec
	tables *statestore.Tables
	least  []byte // the least key; empty if there is none

	keys   statekey.Builder
	key    []byte
	slots  []statestore.Slot
	rows   []int32
	cursor statestore.Cursor
}

var copiesLayout = statestore.Layout{Words: 2, Blobs: 1}

// pieceBytes is about the size of the rows that are decoded one by one before they are passed on.
const pieceBytes = 4 << 20

func openExternalSort(state *store, codec *rowCodec) (s *externalSort, err error) {
	s = &externalSort{state: state, codec: codec}
	if s.tables, err = state.family(externalSortSpace, copiesLayout); err != nil || s.tables.Lookup(0) == nil {
		return s, err
	}
	return s, s.seek(nil)
}

// earliest returns the time of the first row, or MaxTime.
func (s *externalSort) earliest() int64 {
	if len(s.least) == 0 {
		return columnar.MaxTime
	}
	return columnar.FromOrderedInt64(binary.BigEndian.Uint64(s.least))
}

// before reports whether a row is earlier than t.
func (s *externalSort) before(t int64) bool { return s.earliest() < t }

// add stores rows of a block.
func (s *externalSort) add(b *Block, rows []int32) error {
	for rows := range slices.Chunk(rows, batchRows) {
		s.keys.Reset()
		for _, i := range rows {
			s.key = s.codec.appendTieKey(appendOrdered(s.key[:0], b.Times[i]), b, i)
			s.keys.Add(b.Keys.Partition[i], s.key, nil)
			if len(s.least) == 0 || bytes.Compare(s.key, s.least) < 0 {
				s.least = append(s.least[:0], s.key...)
			}
		}
		if err := s.codec.putCopies(s.tables.At(0), &s.keys, b, rows); err != nil {
			return err
		}
	}
	return nil
}

// putCopies stores rows of a block under the given keys, in a table of copiesLayout.
func (c *rowCodec) putCopies(t *statestore.Table, keys *statekey.Builder, b *Block, rows []int32) error {
	slots, err := keys.Upsert(t)
	for j := 0; j < len(slots) && err == nil; j++ {
		t.Words()[slots[j]]++
		err = c.put(t, slots[j], b, rows[j])
	}
	return err
}

// take removes some of the first rows before t, and replaces the contents of a block with them. It
// returns their indexes, which are valid until the next call.
func (s *externalSort) take(t int64, into *Block) ([]int32, error) {
	into.reset()
	table := s.tables.At(0)
	s.cursor.Open(table, statestore.Span{Partition: statestore.AllPartitions, From: s.least, To: appendOrdered(nil, t)})
	if !s.cursor.Next() {
		return nil, s.cursor.Err()
	}
	s.slots = slices.Grow(s.slots[:0], len(s.cursor.Slots))[:len(s.cursor.Slots)]
	if err := table.UpsertFrom(s.cursor.Page, s.cursor.Slots, s.slots); err != nil {
		return nil, err
	}
	for size, slots := 0, s.slots; len(slots) > 0 && size < pieceBytes; {
		slot := slots[0]
		if err := s.codec.get(table, slot, into); err != nil {
			return nil, err
		}
		size, s.key = size+len(table.Blob(slot, 0)), table.Key(s.key[:0], slot)
		if table.Words()[slot]--; table.Words()[slot] > 0 {
			continue
		}
		if err := table.Remove(slot); err != nil {
			return nil, err
		}
		slots = slots[1:]
	}
	s.state.encodeKeys(into, 0)
	s.rows = statekey.Iota(s.rows[:0], into.Len())
	return s.rows, s.seek(s.key)
}

// seek finds the least key, which is not below from.
func (s *externalSort) seek(from []byte) error {
	s.cursor.Open(s.tables.At(0), statestore.Span{Partition: statestore.AllPartitions, From: from, Limit: 1})
	s.least = s.least[:0]
	if s.cursor.Next() {
		s.least = s.cursor.Page.Key(s.least, s.cursor.Slots[0])
	} else if s.cursor.Err() == nil {
		s.tables.Drop(0)
	}
	return s.cursor.Err()
}
