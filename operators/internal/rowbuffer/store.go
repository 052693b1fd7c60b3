package rowbuffer

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// The caller's state space, which must be below 31 and within 7 of an operator's others, holds batches
// of rows. Rows that are stored one by one use the spaces at these distances from it.
const (
	shapeSpace        = 64 + 8*iota // see rowCodec
	externalSortSpace               // see externalSort
	keySpace                        // see keyedPanes and keyedRanks
	rowSpace                        // likewise
	progressSpace                   // see Queue and closing
)

// store persists rows in state, in one namespace per pane, named by its start. Batches have
// 8-byte numbers as keys. The empty key holds the time up to which the pane has
// been released, and is absent until release begins.
type store struct {
	schema  *columnar.Schema
	key     []int // columns of the key
	view    *statestore.View
	space   uint8
	tables  *statestore.Tables
	origins *origins
	next    uint64 // the number to try for the next batch

	by      map[int32][]int32 // rows by state partition
	buf     []byte
	encoder columnar.KeyEncoder
	keys    columnar.Keys
	lookup  statekey.Builder
	slots   []statestore.Slot
	cursor  statestore.Cursor
	page    page
}

// storedBatch locates a batch in state, and in a block: it has the rows in [from, to) that belong to its
// state partition.
type storedBatch struct {
	number    uint64
	partition int32
	from, to  int32
}

// page describes batches that were just appended to a block.
type page struct {
	batches []storedBatch
	pending []int32 // their unreleased rows
}

var blobLayout = statestore.Layout{Words: 1, Blobs: 1}

func openStore(v *statestore.View, space uint8, schema *columnar.Schema, key []int) (*store, error) {
	tables, err := v.Paged(space, blobLayout)
	return &store{schema: schema, key: key, view: v, space: space, tables: tables, origins: newOrigins(), by: map[int32][]int32{}}, err
}

// family opens one of the further spaces.
func (s *store) family(distance uint8, l statestore.Layout) (*statestore.Tables, error) {
	return s.view.Paged(s.space+distance, l)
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

// save writes rows of a block to the pane that begins at start. It returns the new batches, which
// are valid until the next call, and whose ranges are meaningful if the rows ascend.
func (s *store) save(start int64, b *Block, rows []int32) ([]storedBatch, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	for _, i := range rows {
		p := b.Keys.Partition[i]
		s.by[p] = append(s.by[p], i)
	}
	table, saved := s.tables.At(start), s.page.batches[:0]
	limit := max(1, batchBytes/(b.bytes()/b.Len()+1))
	for _, p := range s.view.Partitions() {
		rows := s.by[p]
		s.by[p] = rows[:0]
		for len(rows) > 0 {
			n := min(limit, len(rows))
			s.buf = appendBatch(s.buf[:0], s.schema, b, rows[:n], start, s.origins)
			number, err := s.insert(table, p, s.buf)
			if err != nil {
				return nil, err
			}
			saved, rows = append(saved, storedBatch{number, p, rows[0], rows[n-1] + 1}), rows[n:]
		}
	}
	s.page.batches = saved
	return saved, nil
}

// insert stores a batch under a free number. Finding the highest one in use would read every pane.
// Instead numbers start at 0 in each run, and leap whenever one turns out to be taken.
func (s *store) insert(t *statestore.Table, partition int32, batch []byte) (number uint64, err error) {
	for ; ; s.next += 1 << 32 {
		slot, err := s.lookup.UpsertOne(t, partition, binary.BigEndian.AppendUint64(make([]byte, 0, 8), s.next))
		if err != nil {
			return 0, err
		}
		if t.Blob(slot, 0) == nil {
			s.next++
			return s.next - 1, t.SetBlob(slot, 0, batch)
		}
	}
}

// remove deletes batches of a pane.
func (s *store) remove(start int64, batches []storedBatch) error {
	s.lookup.Reset()
	for _, b := range batches {
		s.lookup.Add(b.partition, binary.BigEndian.AppendUint64(s.buf[:0], b.number), nil)
	}
	table := s.tables.At(start)
	slots, err := s.lookup.Upsert(table)
	for i := 0; i < len(slots) && err == nil; i++ {
		err = table.Remove(slots[i])
	}
	return err
}

// mark records that a pane's rows of one state partition have been released up to t.
func (s *store) mark(start int64, partition int32, t int64) error {
	table := s.tables.At(start)
	slot, err := s.lookup.UpsertOne(table, partition, nil)
	if err != nil {
		return err
	}
	s.buf = binary.LittleEndian.AppendUint64(s.buf[:0], uint64(t))
	return table.SetBlob(slot, 0, s.buf)
}

// marks holds the times that mark has recorded for a pane, by state partition.
type marks map[int32]int64

func (m marks) of(partition int32) int64 {
	if t, ok := m[partition]; ok {
		return t
	}
	return columnar.MinTime
}

func (m marks) latest() int64 {
	latest := columnar.MinTime
	for _, t := range m {
		latest = max(latest, t)
	}
	return latest
}

func (s *store) marks(start int64) (marks, error) {
	m, table := marks{}, s.tables.Lookup(start)
	err := s.readEach(table, func(partition int32, slot statestore.Slot) {
		m[partition] = int64(binary.LittleEndian.Uint64(table.Blob(slot, 0)))
	})
	return m, err
}

// readEach calls fn for each state partition that has the empty key in t, which may be nil.
func (s *store) readEach(t *statestore.Table, fn func(partition int32, slot statestore.Slot)) error {
	if t == nil {
		return nil
	}
	keys, sel, slots := s.emptyKeys().Args()
	if err := t.Fetch(keys, sel, slots); err != nil {
		return err
	}
	for i, slot := range slots {
		if slot != 0 {
			fn(keys.Partition[i], slot)
		}
	}
	return nil
}

// emptyKeys returns the empty key of each state partition. What concerns a whole task is stored
// under all of them, because a restart can regroup the partitions.
func (s *store) emptyKeys() *statekey.Builder {
	s.lookup.Reset()
	for _, p := range s.view.Partitions() {
		s.lookup.Add(p, nil, nil)
	}
	return &s.lookup
}

// size returns the bytes of a stored pane, if it is all in memory.
func (s *store) size(start int64) (size int, known bool) {
	table := s.tables.At(start)
	if table.Partial() {
		return 0, false
	}
	s.slots = table.Slots(s.slots[:0])
	for _, slot := range s.slots {
		size += len(table.Blob(slot, 0))
	}
	return size, true
}

// read appends a pane's rows to b, of one state partition or of all. It calls fn after each page,
// and stops at its first error.
func (s *store) read(start int64, partition int32, b *Block, fn func(p *page) error) error {
	table := s.tables.Lookup(start)
	if table == nil {
		return nil
	}
	passed := marks{} // their keys sort first
	for s.cursor.Open(table, statestore.Span{Partition: partition}); s.cursor.Next(); {
		for slots := s.cursor.Slots; len(slots) > 0; {
			var err error
			if slots, err = s.decodePage(start, slots, b, passed); err == nil && len(s.page.batches) > 0 {
				err = fn(&s.page)
			}
			if err != nil {
				return err
			}
		}
	}
	return s.cursor.Err()
}

// pageRows ends a page. The cursor's limit on bytes is not enough, because a narrow row takes many
// times as much in memory as in a stored batch.
const pageRows = 16 << 10

// decodePage appends the batches in the first of the cursor's slots to b, and returns the other slots.
func (s *store) decodePage(start int64, slots []statestore.Slot, b *Block, passed marks) ([]statestore.Slot, error) {
	table, had := s.cursor.Page, b.Len()
	s.page = page{s.page.batches[:0], s.page.pending[:0]}
	for ; len(slots) > 0 && b.Len()-had < pageRows; slots = slots[1:] {
		slot := slots[0]
		from, p := int32(b.Len()), table.Partition(slot)
		if s.buf = table.Key(s.buf[:0], slot); len(s.buf) == 0 {
			passed[p] = int64(binary.LittleEndian.Uint64(table.Blob(slot, 0)))
			continue
		}
		if err := decodeBatch(table.Blob(slot, 0), s.schema, b, start, s.origins); err != nil {
			return nil, fmt.Errorf("buffered rows of state partition %d: %w", p, err)
		}
		s.page.batches = append(s.page.batches, storedBatch{binary.BigEndian.Uint64(s.buf), p, from, int32(b.Len())})
		for i, since := from, passed.of(p); i < int32(b.Len()); i++ {
			b.Keys.Partition = append(b.Keys.Partition, p)
			if b.Times[i] >= since {
				s.page.pending = append(s.page.pending, i)
			}
		}
	}
	s.encodeKeys(b, had)
	return slots, b.check()
}

// errTooLarge reports a pane that does not fit into memory.
var errTooLarge = errors.New("too many buffered rows")

// load appends a pane's rows to b and charges them, and appends the indexes of the unreleased ones to
// pending. It gives up with errTooLarge if memory is short; a single page always fits.
func (s *store) load(start int64, b *Block, pending []int32) ([]int32, error) {
	pages := 0
	err := s.read(start, statestore.AllPartitions, b, func(p *page) error {
		pending = append(pending, p.pending...)
		if err := s.chargeRestored(b, 0); err != nil {
			return err
		}
		if pages++; pages > 1 && (s.view.Pressed() || b.bytes() > maxText/2) {
			return errTooLarge
		}
		return nil
	})
	return pending, err
}

// drain moves a pane's unreleased rows out of state, a page at a time, and then drops the pane. It
// returns operators.ErrUnfinished if the epoch is full first.
func (s *store) drain(start int64, fn func(b *Block, rows []int32) error) error {
	b, pages := newBlock(s.schema), 0
	err := s.read(start, statestore.AllPartitions, b, func(p *page) error {
		defer b.reset()
		if pages++; pages > 1 && s.view.EpochFull() {
			return operators.ErrUnfinished
		}
		if err := s.remove(start, p.batches); err != nil {
			return err
		}
		return fn(b, p.pending)
	})
	if err == nil {
		s.tables.Drop(start)
	}
	return err
}

// encodeKeys computes the keys of the rows starting at from.
func (s *store) encodeKeys(b *Block, from int) {
	batch := columnar.Batch{Schema: s.schema, Cols: b.Arrays(nil), Rows: b.Len() - from}
	for _, c := range s.key { // with a selection, the keys would take room for the whole block
		batch.Cols[c] = array.NewSlice(batch.Cols[c], int64(batch.Cols[c].Len()-batch.Rows), int64(batch.Cols[c].Len()))
	}
	s.encoder.Encode(&batch, s.key, 1, &s.keys)
	for i := range int32(batch.Rows) {
		b.Keys.Data = append(b.Keys.Data, s.keys.Key(i)...)
		b.Keys.Off = append(b.Keys.Off, int32(len(b.Keys.Data)))
		b.Keys.Hash = append(b.Keys.Hash, s.keys.Hash[i])
	}
}
