package rowbuffer

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// Rows is one task's event-time sort buffer.
type Rows struct {
	schema *columnar.Schema
	state  *store
	// externalSort takes the rows of a pane that is too large, and those of other panes that fall between them.
	externalSort *externalSort

	timeline[*pane]
	spare      []*cached
	released   int64  // no pane has unreleased rows before this time
	dirtyBytes int    // approximate size of the rows not yet in state
	unmarked   []bool // by state partition: rows of the first pane were released since the last Flush

	batch   int    // batchRows, except in tests
	piece   *Block // rows on their way into or out of the external sort
	scratch []int32
	order   []uint64
	out     sorted
}

// pane holds the rows of one event-time interval.
type pane struct {
	extent
	rows *cached // nil: none are in memory
	// stored is true if state has rows that are not in memory.
	stored bool
	// large is true if they have turned out not to fit.
	large bool
	// marked is the time up to which an earlier run has released the rows of some state partition, or
	// MaxTime until that has been read.
	marked int64
}

// cached holds the rows of a pane that are in memory.
type cached struct {
	*Block
	pending []int32 // rows not yet released
	dirty   []int32 // rows not yet in state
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
	codec, err := openRowCodec(state)
	if err != nil {
		return nil, err
	}
	r := &Rows{schema: schema, state: state, released: columnar.MinTime, batch: batchRows, piece: newBlock(schema), out: newSorted(schema)}
	r.timeline = timeline[*pane]{unit: second, full: paneBytes, create: newPane}
	for _, start := range state.tables.Namespaces(nil) {
		p := newPane(start)
		p.stored = true
		p.marked = columnar.MaxTime
		p.size = paneBytes
		if size, known := state.size(start); known {
			p.size = size
		}
		r.panes = append(r.panes, p)
	}
	r.externalSort, err = openExternalSort(state, codec)
	return r, err
}

func newPane(start int64) *pane {
	return &pane{extent: newExtent(start), marked: columnar.MinTime}
}

// Add buffers the rows of a batch.
func (r *Rows) Add(b *columnar.Batch) error {
	if b.EventTime == nil || b.Keys == nil {
		return errors.New("a batch without event time or keys")
	}
	r.scratch = slices.AppendSeq(r.scratch[:0], b.Selected())
	err := r.distribute(b.EventTime, r.scratch, func(into *Block, rows []int32) error { return into.add(b, rows, r.state.origins) })
	if err != nil || r.dirtyBytes <= maxDirtyBytes {
		return err
	}
	return r.Flush()
}

// AddDue is like Add for rows of any time, even one that has been released. It costs several times as much.
func (r *Rows) AddDue(b *columnar.Batch) error {
	r.scratch = slices.AppendSeq(r.scratch[:0], b.Selected())
	return r.bypass(r.scratch, func(into *Block, rows []int32) error { return into.add(b, rows, r.state.origins) })
}

// distribute puts rows into the panes of their times. It calls add to copy each run of them.
func (r *Rows) distribute(times []int64, rows []int32, add func(into *Block, rows []int32) error) error {
	for len(rows) > 0 {
		t := times[rows[0]]
		if err := inRange(t); err != nil {
			return err
		}
		if t < r.released {
			return fmt.Errorf("a row at %d us arrived behind the watermark, %d us; the upstream operator emits late rows", t, r.released)
		}
		p, end := r.at(t)
		if p.marked == columnar.MaxTime {
			m, err := r.state.marks(p.start)
			if err != nil {
				return err
			}
			p.marked = m.latest()
		}
		var n int
		var err error
		if t < p.marked {
			n = p.admit(times, rows, r.released, min(end, p.marked))
			err = r.bypass(rows[:n], add)
		} else {
			n = p.admit(times, rows, max(r.released, p.marked), end)
			err = r.put(p, rows[:n], add)
		}
		if err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

// bypass gives the external sort the rows that the marks of their pane could hide. Such rows arrive if
// lateness was raised between runs, or if a restart has combined tasks of which one was ahead.
func (r *Rows) bypass(rows []int32, add func(into *Block, rows []int32) error) error {
	r.piece.reset()
	if err := add(r.piece, rows); err != nil {
		return err
	}
	return r.externalSort.add(r.piece, statekey.Iota(nil, len(rows)))
}

func (r *Rows) put(p *pane, rows []int32, add func(into *Block, rows []int32) error) error {
	c := r.cache(p)
	from, had := int32(c.Len()), c.bytes()
	if err := add(c.Block, rows); err != nil {
		return err
	}
	added := c.bytes() - had
	p.size, r.dirtyBytes = p.size+added, r.dirtyBytes+added
	for i := range int32(len(rows)) {
		c.pending, c.dirty = append(c.pending, from+i), append(c.dirty, from+i)
	}
	return r.state.charge(c.Block, 0)
}

// cache returns the rows of a pane that are in memory, never nil.
func (r *Rows) cache(p *pane) *cached {
	switch n := len(r.spare); {
	case p.rows != nil:
	case n > 0:
		p.rows, r.spare = r.spare[n-1], r.spare[:n-1]
	default:
		p.rows = &cached{Block: newBlock(r.schema)}
	}
	return p.rows
}

// maxSpare limits the empty blocks kept for reuse.
const maxSpare = 4

// free drops a pane's rows from memory.
func (r *Rows) free(p *pane) {
	c := p.rows
	if len(r.spare) < maxSpare && !r.state.view.Pressed() {
		c.reset()
		c.pending, c.dirty = c.pending[:0], c.dirty[:0]
		r.spare = append(r.spare, c)
	} else {
		r.state.release(c.Block)
	}
	p.rows = nil
}

// Flush writes the epoch's remaining rows to state. Call it before every epoch ends.
func (r *Rows) Flush() error {
	for partition, unmarked := range r.unmarked {
		if unmarked {
			if err := r.state.mark(r.panes[0].start, int32(partition), r.released); err != nil {
				return err
			}
		}
	}
	clear(r.unmarked)
	r.dirtyBytes = 0
	kept, pressed := 0, r.state.view.Pressed()
	for i, p := range r.panes {
		if p.rows == nil {
			continue
		}
		if err := r.save(p); err != nil {
			return err
		}
		if kept += p.rows.bytes(); p.stored || pressed || i > 0 && kept > maxCachedBytes {
			r.free(p)
			p.stored = true
		}
	}
	if pressed {
		for _, c := range r.spare {
			r.state.release(c.Block)
		}
		r.spare = nil
	}
	return nil
}

// save writes a pane's rows that are neither in state nor released.
func (r *Rows) save(p *pane) error {
	c := p.rows
	_, err := r.state.save(p.start, c.Block, slices.DeleteFunc(c.dirty, func(i int32) bool { return c.Times[i] < r.released }))
	c.dirty = c.dirty[:0]
	return err
}
