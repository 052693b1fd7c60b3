// Package held keeps rows until event time has passed them, and hands them out in its
// order. Verbs for which order counts stand on it.
//
//	Process    rows.Add(b)
//	Watermark  rows.Pass(t, func(b *columnar.Batch) error { ... })
//	Settle     rows.Settle()
//
// The simple way is a key per row in state, in the order of time. It costs six times what
// this does, most of it for rows that leave in the epoch in which they came. Here rows
// lie in memory by panes, each a second of event time, and state gets those that are
// left at the end of an epoch, a batch per pane and state partition. Panes beyond the first
// few megabytes then give up their memory, and are read again when their time has come.
//
// Invariants:
//
//  1. Rows leave in the order of event time, then source, partition and position; behind
//     a keyed operator, where rows have no position, by their values.
//  2. Between epochs state holds every row that has not left, and says of a pane that has
//     left in part up to where: so nothing leaves twice after a restart, when the
//     watermark begins at nothing.
package held

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Rows is the held rows of one task.
type Rows struct {
	schema *columnar.Schema
	state  *store

	panes      []*pane // ascending
	spare      []*Block
	released   int64 // every row before it has left
	dirtyBytes int   // of rows that state does not have yet, about

	scratch []int32
	order   []uint64
	out     sorted
}

// second is the length of a pane, in microseconds.
const second = 1_000_000

// pane is the rows of one second.
type pane struct {
	start   int64
	rows    *Block  // nil: none are in memory
	pending []int32 // rows that have not left
	dirty   []int32 // rows that state does not have
	// stored says that state has rows that are not in memory.
	stored bool
}

// maxKept is how many bytes of rows stay in memory when state has them: those of the first
// panes, which are soon asked for.
const maxCachedBytes = 8 << 20

// maxFresh is how many bytes of rows wait for the end of the epoch until they are written to
// state.
const maxDirtyBytes = 16 << 20

// Open finds the rows that an earlier epoch has left in the given space of an operator's
// state. The rows have the given schema, of which the columns key are the key.
func Open(v *statestore.View, space uint8, schema *columnar.Schema, key []int) (*Rows, error) {
	state, err := openStore(v, space, schema, key)
	if err != nil {
		return nil, err
	}
	r := &Rows{schema: schema, state: state, released: columnar.MinTime, out: newSorted(schema)}
	for _, start := range r.state.tables.Namespaces(nil) {
		r.panes = append(r.panes, &pane{start: start, stored: true})
	}
	return r, nil
}

// Add takes the rows of a batch in.
func (r *Rows) Add(b *columnar.Batch) error {
	if b.EventTime == nil || b.Keys == nil {
		return errors.New("a batch without event time or keys")
	}
	var p *pane
	rows := r.scratch[:0]
	for i := range b.Selected() {
		t := b.EventTime[i]
		if p == nil || t < p.start || t >= p.start+second {
			if err := r.put(p, b, rows); err != nil {
				return err
			}
			rows = rows[:0]
			if err := inRange(t); err != nil {
				return err
			}
			if t < r.released {
				return fmt.Errorf("a row at %d us arrived behind the watermark, %d us; the upstream operator emits late rows", t, r.released)
			}
			p = r.pane(t)
		}
		rows = append(rows, i)
	}
	r.scratch = rows
	if err := r.put(p, b, rows); err != nil {
		return err
	}
	if r.dirtyBytes > maxDirtyBytes {
		return r.Flush()
	}
	return nil
}

// inRange refuses event times whose sums and differences may not be what they seem.
func inRange(t int64) error {
	if t < columnar.MinTime/4 || t > columnar.MaxTime/4 {
		return fmt.Errorf("an event time of %d us is too far from 1970", t)
	}
	return nil
}

// pane is the pane of an event time, made if need be.
func (r *Rows) pane(t int64) *pane {
	start := calendar.FloorDiv(t, second) * second
	i, found := slices.BinarySearchFunc(r.panes, start, func(p *pane, start int64) int { return cmp.Compare(p.start, start) })
	if !found {
		r.panes = slices.Insert(r.panes, i, &pane{start: start})
	}
	return r.panes[i]
}

func (r *Rows) put(p *pane, b *columnar.Batch, rows []int32) error {
	if len(rows) == 0 {
		return nil
	}
	if p.rows == nil {
		p.rows = r.block()
	}
	from := int32(p.rows.Len())
	r.dirtyBytes -= p.rows.bytes()
	if err := p.rows.add(b, rows, r.state.origins); err != nil {
		return err
	}
	r.dirtyBytes += p.rows.bytes()
	for i := range int32(len(rows)) {
		p.pending, p.dirty = append(p.pending, from+i), append(p.dirty, from+i)
	}
	return r.state.charge(p.rows, 0)
}

func (r *Rows) block() *Block {
	if n := len(r.spare); n > 0 {
		b := r.spare[n-1]
		r.spare = r.spare[:n-1]
		return b
	}
	return newBlock(r.schema)
}

// maxSpare bounds the blocks whose memory waits for the next pane.
const maxSpare = 4

func (r *Rows) free(p *pane) {
	switch {
	case p.rows == nil:
	case len(r.spare) < maxSpare:
		p.rows.reset()
		r.spare = append(r.spare, p.rows)
	default:
		r.state.release(p.rows)
	}
	p.rows, p.pending, p.dirty = nil, p.pending[:0], p.dirty[:0]
}

// Pass calls fn with every row before t that has not left, in order. Batches are dense and
// have keys; they are lent for the call.
func (r *Rows) Release(t int64, fn func(b *columnar.Batch) error) error {
	return r.ReleaseSome(t, nil, fn)
}

// PassSome is Pass for some of the rows. Choose gets them first, as a batch of keys and event
// times without columns, and says which fn is to get; the others are gone. The columns of
// those are never copied.
func (r *Rows) ReleaseSome(t int64, choose func(b *columnar.Batch) ([]int32, error), fn func(b *columnar.Batch) error) error {
	for len(r.panes) > 0 && r.panes[0].start < t {
		p := r.panes[0]
		if p.stored {
			if err := r.load(p); err != nil {
				return err
			}
		}
		if err := r.releasePane(p, t, choose, fn); err != nil {
			return err
		}
		if t < p.start+second {
			break
		}
		r.state.tables.Drop(p.start)
		r.free(p)
		r.panes = slices.Delete(r.panes, 0, 1)
	}
	r.released = max(r.released, t)
	return nil
}

// leave hands out the rows of a pane before t.
func (r *Rows) releasePane(p *pane, t int64, choose func(b *columnar.Batch) ([]int32, error), fn func(b *columnar.Batch) error) error {
	r.order = r.order[:0]
	rest := p.pending[:0]
	for _, i := range p.pending {
		if at := p.rows.Times[i]; at < t {
			r.order = append(r.order, uint64(at-p.start)<<32|uint64(i))
		} else {
			rest = append(rest, i)
		}
	}
	p.pending = rest
	slices.Sort(r.order)
	rows := r.scratch[:0]
	for _, o := range r.order {
		rows = append(rows, int32(uint32(o)))
	}
	r.scratch = rows
	r.breakTies(p.rows, rows)
	for batch := range slices.Chunk(rows, batchRows) {
		if choose != nil {
			chosen, err := choose(r.out.describe(p.rows, batch))
			if err != nil {
				return err
			}
			if len(chosen) == 0 {
				continue
			}
			for i, c := range chosen {
				batch[i] = batch[c]
			}
			batch = batch[:len(chosen)]
		}
		if err := fn(r.out.take(p.rows, batch)); err != nil {
			return err
		}
	}
	return nil
}

// breakTies orders the rows of each event time.
func (r *Rows) breakTies(b *Block, rows []int32) {
	for from := 0; from < len(rows); {
		to := from + 1
		for to < len(rows) && b.Times[rows[to]] == b.Times[rows[from]] {
			to++
		}
		if to-from > 1 {
			slices.SortFunc(rows[from:to], func(i, j int32) int { return b.compare(r.state.origins, i, j) })
		}
		from = to
	}
}

// load brings the rows that state has of a pane into memory.
func (r *Rows) load(p *pane) error {
	if p.rows == nil {
		p.rows = r.block()
	}
	var err error
	if p.pending, err = r.state.load(p.start, p.rows, p.pending); err != nil {
		return err
	}
	p.stored = false
	return r.state.chargeRestored(p.rows, 0)
}

// Settle writes what is left of the rows of the epoch to state. It is to be called
// before an epoch ends.
func (r *Rows) Flush() error {
	r.dirtyBytes = 0
	kept := 0
	for i, p := range r.panes {
		begun := i == 0 && p.start < r.released
		if begun {
			if err := r.state.mark(p.start, r.released); err != nil {
				return err
			}
		}
		if p.rows == nil {
			continue
		}
		if err := r.state.save(p.start, p.rows, r.unsaved(p)); err != nil {
			return err
		}
		p.dirty = p.dirty[:0]
		if kept += p.rows.bytes(); !begun && (p.stored || kept > maxCachedBytes) {
			r.free(p)
			p.stored = true
		}
	}
	return nil
}

// unsaved is the rows that state does not have and that have not left.
func (r *Rows) unsaved(p *pane) []int32 {
	rows := r.scratch[:0]
	for _, i := range p.dirty {
		if p.rows.Times[i] >= r.released {
			rows = append(rows, i)
		}
	}
	r.scratch = rows
	return rows
}

// batchRows is how many rows are handed out at a time.
const batchRows = 4096

// sorted is the batch in which rows leave; it owns its memory.
type sorted struct {
	batch columnar.Batch
	cols  []*columnar.Buffer
	keys  columnar.Keys
	times []int64
}

func newSorted(schema *columnar.Schema) sorted {
	return sorted{batch: columnar.Batch{Schema: schema, Cols: make([]arrow.Array, len(schema.Columns))}, cols: newBlock(schema).Cols}
}

// describe is the keys and event times of rows.
func (s *sorted) describe(b *Block, rows []int32) *columnar.Batch {
	s.keys.Gather(&b.Keys, rows)
	s.times = s.times[:0]
	for _, i := range rows {
		s.times = append(s.times, b.Times[i])
	}
	return &columnar.Batch{Schema: s.batch.Schema, Rows: len(rows), EventTime: s.times, Keys: &s.keys}
}

func (s *sorted) take(b *Block, rows []int32) *columnar.Batch {
	for i, c := range s.cols {
		c.Reset(c.Type)
		c.Gather(b.Cols[i].Array(), rows)
		s.batch.Cols[i] = c.Array()
	}
	d := s.describe(b, rows)
	s.batch.Rows, s.batch.EventTime, s.batch.Keys = d.Rows, d.EventTime, d.Keys
	return &s.batch
}
