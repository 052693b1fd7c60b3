// Package held buffers rows in operator state until the watermark passes them. Rows releases them in
// event-time order, Index serves interval joins, and Ranked keeps the top rows of windows.
//
//	Process    rows.Add(b)
//	Watermark  rows.Release(t, func(b *columnar.Batch) error { ... })
//	FlushEpoch     rows.Flush()
//
// One state key per row would cost six times as much, mostly for rows that are released in the epoch
// in which they arrived. Instead, rows are kept in memory in panes of one second of event time. Those
// that remain at the end of an epoch are written to state, one batch per pane and state partition.
// Panes beyond the first few megabytes are then dropped from memory and reloaded when due.
//
// Invariants:
//
//  1. Rows are released by event time, then source, partition and offset. Where rows
//     have no position, as the results of windows, their values break ties.
//  2. Between epochs, state holds every unreleased row and the progress of a partly
//     released pane, so nothing is released twice when a restart resets the watermark.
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

// Rows is one task's event-time sort buffer.
type Rows struct {
	schema *columnar.Schema
	state  *store

	panes      []*pane // ascending
	spare      []*Block
	released   int64 // all rows before this time have been released
	dirtyBytes int   // approximate size of the rows not yet in state

	scratch []int32
	order   []uint64
	out     sorted
}

// second is the length of a pane, in microseconds.
const second = 1_000_000

// pane holds the rows of one second.
type pane struct {
	start   int64
	rows    *Block  // nil: none are in memory
	pending []int32 // rows not yet released
	dirty   []int32 // rows not yet in state
	// stored is true if state has rows that are not in memory.
	stored bool
}

// maxCachedBytes limits the flushed rows that stay in memory: those of the earliest panes,
// which are due soon.
const maxCachedBytes = 8 << 20

// maxDirtyBytes is the size of unwritten rows that forces a flush before the epoch ends.
const maxDirtyBytes = 16 << 20

// Open restores Rows from the given state space. key lists the key columns of schema.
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

// Add buffers the rows of a batch.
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

// inRange rejects event times whose sums or differences could overflow.
func inRange(t int64) error {
	if t < columnar.MinTime/4 || t > columnar.MaxTime/4 {
		return fmt.Errorf("an event time of %d us is too far from 1970", t)
	}
	return nil
}

// pane returns the pane for an event time, creating it if needed.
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

// maxSpare limits the empty blocks kept for reuse.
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

// Release calls fn with all unreleased rows before t, in order. The batches are dense, have
// keys and positions, and are valid only during the call.
func (r *Rows) Release(t int64, fn func(b *columnar.Batch) error) error {
	return r.ReleaseSome(t, nil, fn)
}

// ReleaseSome is like Release with a filter. choose sees only keys and event times and
// returns the rows to pass to fn; the rest are dropped without copying their columns.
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
		r.panes[0], r.panes = nil, r.panes[1:]
	}
	r.released = max(r.released, t)
	return nil
}

// releasePane releases the rows of a pane before t.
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
		if err := fn(r.out.take(p.rows, batch, r.state.origins)); err != nil {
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

// load reads a pane's stored rows into memory.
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

// Flush writes the epoch's remaining rows to state. Call it before every epoch ends.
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

// unsaved returns the rows that are neither in state nor released.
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

// batchRows is the maximum size of a released batch.
const batchRows = 4096

// sorted owns the memory of released batches.
type sorted struct {
	batch  columnar.Batch
	cols   []*columnar.Buffer
	keys   columnar.Keys
	times  []int64
	pos    columnar.Positions
	traces columnar.Traces
}

func newSorted(schema *columnar.Schema) sorted {
	return sorted{batch: columnar.Batch{Schema: schema, Cols: make([]arrow.Array, len(schema.Columns))}, cols: newBlock(schema).Cols}
}

// describe returns the keys and event times of rows.
func (s *sorted) describe(b *Block, rows []int32) *columnar.Batch {
	s.keys.Gather(&b.Keys, rows)
	s.times = s.times[:0]
	for _, i := range rows {
		s.times = append(s.times, b.Times[i])
	}
	return &columnar.Batch{Schema: s.batch.Schema, Rows: len(rows), EventTime: s.times, Keys: &s.keys}
}

func (s *sorted) take(b *Block, rows []int32, o *origins) *columnar.Batch {
	for i, c := range s.cols {
		c.Reset(c.Type)
		c.Gather(b.Cols[i].Array(), rows)
		s.batch.Cols[i] = c.Array()
	}
	d := s.describe(b, rows)
	s.batch.Rows, s.batch.EventTime, s.batch.Keys = d.Rows, d.EventTime, d.Keys
	s.batch.Traces = s.traces.Gather(&b.Traces, rows)
	s.batch.Pos = b.positions(&s.pos, rows, o)
	return &s.batch
}
