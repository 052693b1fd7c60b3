// Package held buffers rows in operator state until the watermark passes them. Rows releases them in
// event-time order, Index serves interval joins, and Ranked keeps the top rows of windows.
//
//	Process    rows.Add(b)
//	Watermark  rows.Release(t, func(b *columnar.Batch) error { ... })
//	FlushEpoch     rows.Flush()
//
// One state key per row would cost six times as much, mostly for rows that are released in the epoch
// in which they arrived. Instead, rows are kept in memory in panes of event time (see timeline). Those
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
	"math/bits"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Rows is one task's event-time sort buffer.
type Rows struct {
	schema *columnar.Schema
	state  *store

	timeline[*pane]
	spare      []*cached
	released   int64  // all rows before this time have been released
	dirtyBytes int    // approximate size of the rows not yet in state
	unmarked   []bool // by state partition: rows of the first pane were released since the last Flush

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
	// marked is the time up to which an earlier run has released the rows of some state partition.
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
	r := &Rows{schema: schema, state: state, released: columnar.MinTime, out: newSorted(schema)}
	r.timeline = timeline[*pane]{unit: second, full: paneBytes, create: newPane}
	for _, start := range state.tables.Namespaces(nil) {
		p := newPane(start)
		p.stored = true
		p.size, p.marked = state.describe(start)
		r.panes = append(r.panes, p)
	}
	return r, nil
}

func newPane(start int64) *pane {
	return &pane{extent: extent{start: start, last: start}, marked: columnar.MinTime}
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
		if t < p.marked {
			if err := r.unmark(p); err != nil {
				return err
			}
		}
		n := p.admit(times, rows, max(r.released, p.marked), end)
		if err := r.put(p, rows[:n], add); err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

// unmark rewrites a pane without its marks, which would hide a row that is earlier. Such rows
// arrive if lateness was raised between runs.
func (r *Rows) unmark(p *pane) error {
	if err := r.load(p); err != nil {
		return err
	}
	r.state.tables.Drop(p.start)
	p.rows.dirty, p.marked = append(p.rows.dirty[:0], p.rows.pending...), columnar.MinTime
	return nil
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
	if c := p.rows; len(r.spare) < maxSpare {
		c.reset()
		c.pending, c.dirty = c.pending[:0], c.dirty[:0]
		r.spare = append(r.spare, c)
	} else {
		r.state.release(c.Block)
	}
	p.rows = nil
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
		p, end := r.panes[0], t
		if len(r.panes) > 1 {
			end = min(t, r.panes[1].start)
		}
		if err := r.load(p); err != nil {
			return err
		}
		rows := r.due(p.rows, end)
		partly := end == t && len(p.rows.pending) > 0
		if partly {
			r.noteReleased(p, rows)
		}
		if err := r.emit(p.rows.Block, rows, choose, fn); err != nil {
			return err
		}
		if partly {
			break
		}
		if err := r.dropFirst(); err != nil {
			return err
		}
	}
	r.released = max(r.released, t)
	return nil
}

// due removes the rows before t from the pending ones, and returns them in order.
func (r *Rows) due(c *cached, t int64) []int32 {
	rows, rest := r.scratch[:0], c.pending[:0]
	low, high := columnar.MaxTime, columnar.MinTime
	for _, i := range c.pending {
		if at := c.Times[i]; at < t {
			rows, low, high = append(rows, i), min(low, at), max(high, at)
		} else {
			rest = append(rest, i)
		}
	}
	r.scratch, c.pending = rows, rest
	// Plain numbers sort much faster, so time and row share one, unless the rows span years.
	if shift := bits.Len(uint(c.Len())); bits.Len64(uint64(high-low))+shift <= 64 {
		r.order = r.order[:0]
		for _, i := range rows {
			r.order = append(r.order, uint64(c.Times[i]-low)<<shift|uint64(i))
		}
		slices.Sort(r.order)
		for j, o := range r.order {
			rows[j] = int32(o & (1<<shift - 1))
		}
	} else {
		slices.SortFunc(rows, func(i, j int32) int { return cmp.Compare(c.Times[i], c.Times[j]) })
	}
	r.breakTies(c.Block, rows)
	return rows
}

// noteReleased notes the state partitions whose progress Flush must record.
func (r *Rows) noteReleased(p *pane, rows []int32) {
	if r.state.tables.Lookup(p.start) == nil {
		return
	}
	for _, i := range rows {
		partition := p.rows.Keys.Partition[i]
		for int(partition) >= len(r.unmarked) {
			r.unmarked = append(r.unmarked, false)
		}
		r.unmarked[partition] = true
	}
}

// dropFirst removes the first pane. Its pending rows move to the later panes, which they overlap.
func (r *Rows) dropFirst() error {
	p := r.panes[0]
	r.panes = dropFirst(r.panes, 1)
	r.state.tables.Drop(p.start)
	clear(r.unmarked)
	defer r.free(p)
	return r.distribute(p.rows.Times, r.due(p.rows, columnar.MaxTime), func(into *Block, rows []int32) error {
		into.take(p.rows.Block, rows)
		return into.check()
	})
}

// emit passes rows of a block on in batches.
func (r *Rows) emit(b *Block, rows []int32, choose func(b *columnar.Batch) ([]int32, error), fn func(b *columnar.Batch) error) error {
	for batch := range slices.Chunk(rows, batchRows) {
		if choose != nil {
			chosen, err := choose(r.out.describe(b, batch))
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
		if err := fn(r.out.take(b, batch, r.state.origins)); err != nil {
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

// load reads a pane's stored rows into memory, if it has any.
func (r *Rows) load(p *pane) (err error) {
	c := r.cache(p)
	if !p.stored {
		return nil
	}
	if c.pending, err = r.state.load(p.start, c.Block, c.pending); err != nil {
		return err
	}
	p.stored = false
	p.cover(c.Times)
	return r.state.chargeRestored(c.Block, 0)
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
	kept := 0
	for i, p := range r.panes {
		if p.rows == nil {
			continue
		}
		if err := r.state.save(p.start, p.rows.Block, r.unsaved(p.rows)); err != nil {
			return err
		}
		p.rows.dirty = p.rows.dirty[:0]
		if kept += p.rows.bytes(); p.stored || i > 0 && kept > maxCachedBytes {
			r.free(p)
			p.stored = true
		}
	}
	return nil
}

// unsaved returns the rows that are neither in state nor released.
func (r *Rows) unsaved(c *cached) []int32 {
	rows := r.scratch[:0]
	for _, i := range c.dirty {
		if c.Times[i] >= r.released {
			rows = append(rows, i)
		}
	}
	r.scratch = rows
	return rows
}
