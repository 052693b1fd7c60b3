package held

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// store persists rows in state, in one namespace per pane, named by its start. Batches have
// 8-byte sequence numbers as keys. The empty key holds the time up to which the pane has
// been released, and is absent until release begins.
type store struct {
	schema  *columnar.Schema
	key     []int // columns of the key
	view    *statestore.View
	tables  *statestore.Tables
	origins *origins
	next    uint64 // next batch number, above all stored ones

	by      map[int32][]int32 // rows by state partition
	buf     []byte
	encoder columnar.KeyEncoder
	keys    columnar.Keys
	one     statekey.Builder
	slots   []statestore.Slot
}

var storeLayout = statestore.Layout{Words: 1, Blobs: 1}

func openStore(v *statestore.View, space uint8, schema *columnar.Schema, key []int) (*store, error) {
	s := &store{schema: schema, key: key, view: v, origins: newOrigins(), by: map[int32][]int32{}}
	var err error
	if s.tables, err = v.Tables(space, storeLayout); err != nil {
		return nil, err
	}
	for _, start := range s.tables.Namespaces(nil) {
		t := s.tables.At(start)
		s.slots = t.Slots(s.slots[:0])
		for _, slot := range s.slots {
			if s.buf = t.Key(s.buf[:0], slot); len(s.buf) == 8 {
				s.next = max(s.next, binary.BigEndian.Uint64(s.buf)+1)
			}
		}
	}
	return s, nil
}

// charge accounts a block's memory, plus overhead, to state. release undoes it.
func (s *store) charge(b *Block, overhead int) error {
	had := b.charged
	b.charged = b.memory() + overhead
	return s.view.Charge(int64(b.charged - had))
}

// chargeRestored is like charge but ignores the memory limit: rows that fit before a
// restart must fit after it, even though slices grow differently.
func (s *store) chargeRestored(b *Block, overhead int) error {
	if err := s.charge(b, overhead); !errors.Is(err, statestore.ErrMemory) {
		return err
	}
	return nil
}

func (s *store) release(b *Block) {
	_ = s.view.Charge(int64(-b.charged)) // a negative charge cannot fail
	b.charged = 0
}

// batchBytes is the target size of a stored batch; its changelog record must fit any broker's limit.
const batchBytes = 128 << 10

// save writes rows of a block to the pane that begins at start.
func (s *store) save(start int64, b *Block, rows []int32) error {
	if len(rows) == 0 {
		return nil
	}
	for _, i := range rows {
		p := b.Keys.Partition[i]
		s.by[p] = append(s.by[p], i)
	}
	table := s.tables.At(start)
	limit := max(1, batchBytes/(b.bytes()/b.Len()+1))
	for _, p := range s.view.Partitions() {
		rows := s.by[p]
		s.by[p] = rows[:0]
		for len(rows) > 0 {
			n := min(limit, len(rows))
			s.buf = appendBatch(s.buf[:0], s.schema, b, rows[:n], start, s.origins)
			if err := s.put(table, p, binary.BigEndian.AppendUint64(nil, s.next), s.buf); err != nil {
				return err
			}
			s.next++
			rows = rows[n:]
		}
	}
	return nil
}

func (s *store) put(t *statestore.Table, partition int32, key, value []byte) error {
	slot, err := s.one.UpsertOne(t, partition, key)
	if err != nil {
		return err
	}
	return t.SetBlob(slot, 0, value)
}

// mark records that a pane's rows of one state partition have been released up to t.
func (s *store) mark(start int64, partition int32, t int64) error {
	s.buf = binary.LittleEndian.AppendUint64(s.buf[:0], uint64(t))
	return s.put(s.tables.At(start), partition, nil, s.buf)
}

// marked returns the time that mark has recorded, or MinTime.
func (s *store) marked(start int64, partition int32) int64 {
	if table := s.tables.Lookup(start); table != nil {
		if slot, ok := table.Find(partition, nil); ok {
			return int64(binary.LittleEndian.Uint64(table.Blob(slot, 0)))
		}
	}
	return columnar.MinTime
}

// describe returns the size of a stored pane and its latest mark.
func (s *store) describe(start int64) (size int, marked int64) {
	table, marked := s.tables.At(start), columnar.MinTime
	s.slots = table.Slots(s.slots[:0])
	for _, slot := range s.slots {
		size, marked = size+len(table.Blob(slot, 0)), max(marked, s.marked(start, table.Partition(slot)))
	}
	return size, marked
}

// load appends a pane's rows to b, and the indexes of the unreleased ones to pending.
func (s *store) load(start int64, b *Block, pending []int32) ([]int32, error) {
	table := s.tables.Lookup(start)
	if table == nil {
		return pending, nil
	}
	had := b.Len()
	s.slots = table.Slots(s.slots[:0])
	for _, slot := range s.slots {
		if s.buf = table.Key(s.buf[:0], slot); len(s.buf) == 0 {
			continue
		}
		from, p := b.Len(), table.Partition(slot)
		if err := decodeBatch(table.Blob(slot, 0), s.schema, b, start, s.origins); err != nil {
			return nil, fmt.Errorf("buffered rows of state partition %d: %w", p, err)
		}
		passed := s.marked(start, p)
		for i := from; i < b.Len(); i++ {
			b.Keys.Partition = append(b.Keys.Partition, p)
			if b.Times[i] >= passed {
				pending = append(pending, int32(i))
			}
		}
	}
	s.encodeKeys(b, had)
	return pending, b.check()
}

// encodeKeys computes the keys of the rows starting at from.
func (s *store) encodeKeys(b *Block, from int) {
	batch := columnar.Batch{Schema: s.schema, Cols: b.Arrays(nil), Rows: b.Len(), Sel: make([]int32, 0, b.Len()-from)}
	for i := from; i < b.Len(); i++ {
		batch.Sel = append(batch.Sel, int32(i))
	}
	s.encoder.Encode(&batch, s.key, 1, &s.keys)
	for _, i := range batch.Sel {
		b.Keys.Data = append(b.Keys.Data, s.keys.Key(i)...)
		b.Keys.Off = append(b.Keys.Off, int32(len(b.Keys.Data)))
		b.Keys.Hash = append(b.Keys.Hash, s.keys.Hash[i])
	}
}
