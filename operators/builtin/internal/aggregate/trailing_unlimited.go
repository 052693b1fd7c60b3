package aggregate

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// maxRunningElements is the number of state spaces that running totals have for elements.
const maxRunningElements = paneSpace - runningSpace - elementSpace

// running is the history of `last: unlimited`. No row ever leaves such a window, so a key needs only one group, as in
// totals. The group's first word counts its rows.
//
// A row's result is the result of its group just after the row was added. Accumulators work on many rows at once, so a
// batch is cut into segments in which no key repeats.
type running struct {
	compute  *computation
	accs     []aggfunc.Accumulator
	results  []aggfunc.Accumulator // accs, wrapped to apply the masks of late calls
	settlers []aggfunc.Settler     // the accumulators of excerpts
	state    windowTables
	part     aggfunc.Input
	batch    columnar.Batch
	ranks    columnar.Positions

	all     []int32
	groups  []statestore.Slot // by row
	segment uint64            // the number of the current segment
	seenIn  []uint64          // by Table.Number of a group: the last segment with a row of the group
}

func newRunning(c *computation) *running {
	accs := c.accumulators()
	r := &running{compute: c, accs: accs, results: c.masking(accs)}
	for _, acc := range accs {
		if s, ok := acc.(aggfunc.Settler); ok {
			r.settlers = append(r.settlers, s)
		}
	}
	return r
}

func (r *running) open(v *statestore.View) error {
	return r.state.open(v.Paged, runningSpace, r.compute)
}

func (r *running) process(b *columnar.Batch, values []arrow.Array, restarts []bool, out trailOutput) error {
	if r.compute.count(nextFunction) == len(r.accs) { // nothing to keep
		return nil
	}
	p := &r.part
	r.all, r.groups = statekey.Iota(r.all, b.Rows), slices.Grow(r.groups[:0], b.Rows)[:b.Rows]
	r.state.at(0, &p.Groups)
	if err := p.Table.Upsert((*statestore.Keys)(b.Keys), r.all[:b.Rows], r.groups); err != nil {
		return err
	}
	r.ranks.Offset = slices.Grow(r.ranks.Offset[:0], b.Rows)[:b.Rows]
	r.batch = *b
	r.batch.Pos = &r.ranks
	p.Batch = &r.batch
	p.Keys = b.Keys
	p.Split(r.all[:b.Rows])
	var call int
	failed := func(j int, cause error) { out.fail(p.Rows[j], call, cause) }
	for from, to := 0, 0; from < b.Rows; from = to {
		to = r.endOfSegment(from)
		p.Rows, p.Slots = r.all[from:to], r.groups[from:to]
		if err := r.add(values, restarts); err != nil {
			return err
		}
		for call = range r.accs {
			r.results[call].Emit(p.Table, p.Slots, out.results[call], failed)
		}
	}
	return nil
}

// endOfSegment returns the end of the segment that begins at from: the first row that repeats a key, or the end of the
// batch.
func (r *running) endOfSegment(from int) int {
	r.segment++
	for row := from; row < len(r.groups); row++ {
		n := r.part.Table.Number(r.groups[row])
		if n >= len(r.seenIn) {
			r.seenIn = append(r.seenIn, make([]uint64, n+1-len(r.seenIn))...)
		}
		if r.seenIn[n] == r.segment {
			return row
		}
		r.seenIn[n] = r.segment
	}
	return len(r.groups)
}

// add accumulates the segment in r.part. A row's number within its key serves as its position, so that first() and
// last() break ties in window order.
func (r *running) add(values []arrow.Array, restarts []bool) error {
	p := &r.part
	for j, row := range p.Rows {
		if restarts != nil && restarts[row] {
			if err := r.empty(p.Slots[j], p.Keys.Partition[row], p.Keys.Key(row)); err != nil {
				return err
			}
		}
		rows := &p.Table.Words()[p.Slots[j]]
		*rows++
		r.ranks.Offset[row] = int64(*rows)
	}
	err := r.compute.addTo(r.accs, p, values)
	for i := 0; i < len(r.settlers) && err == nil; i++ {
		err = r.settlers[i].Settle(p)
	}
	return err
}

// empty resets an upserted group and removes its elements.
func (r *running) empty(s statestore.Slot, partition int32, key []byte) error {
	l := r.compute.layout
	clear(r.part.Table.Words()[s:][:l.Words-l.Blobs])
	for i := range l.Blobs {
		if err := r.part.Table.SetBlob(s, i, nil); err != nil {
			return err
		}
	}
	return r.state.remover.remove(partition, key, r.state.elements...)
}

// Keys implements table.ExpirableState.
func (r *running) Keys() *statestore.Table { return r.state.rows.At(0) }

// Forget implements table.ExpirableState.
func (r *running) Forget(keys *statekey.Builder) error { return r.state.forget(keys) }

// All of a running's state is in its tables, and only an expiry removes any.

func (*running) prepare() error    { return nil }
func (*running) pause(int64) error { return nil }
func (*running) evict(int64) error { return nil }
func (*running) flush() error      { return nil }
func (*running) discard()          {}
