package held

import (
	"errors"
	"math"
	"slices"
	"sort"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Index buffers one input of an interval join, finds its rows by key and tracks which are unmatched.
//
// Rows are grouped into event-time panes. Each pane has an insert-only hash table and is
// evicted as a whole; a lookup probes the few panes in range. All rows are both in memory
// and in state, from which the hash tables are rebuilt.
type Index struct {
	state *store
	outer bool // unmatched rows are tracked

	timeline[*Pane]
	dirtyBytes int   // approximate size of the rows not yet in state
	reported   int64 // unmatched rows before this time have been reported
	rows       []int32
}

// OpenIndex restores an Index from the given state space. length is the approximate length of
// the shortest pane. Set outer to use Unmatched.
func OpenIndex(v *statestore.View, space uint8, schema *columnar.Schema, key []int, length int64, outer bool) (*Index, error) {
	state, err := openStore(v, space, schema, key)
	if err != nil {
		return nil, err
	}
	x := &Index{state: state, outer: outer, reported: columnar.MinTime}
	x.unit, x.full = (length+second-1)/second*second, paneBytes
	x.create = func(start int64) *Pane { return newIndexPane(schema, start) }
	for _, start := range state.tables.Namespaces(nil) {
		if start == marks {
			continue
		}
		p := x.create(start)
		if _, err := state.load(start, p.Block, nil); err != nil {
			return nil, err
		}
		p.saved = p.Len()
		p.cover(p.Times)
		x.panes = append(x.panes, p)
		x.index(p, func(partition int32) int64 { return state.marked(marks, partition) })
		if err := state.chargeRestored(p.Block, p.overhead()); err != nil {
			return nil, err
		}
	}
	return x, nil
}

// marks is the namespace that stores, per state partition and under the empty key, the time
// up to which unmatched rows have been reported.
const marks = math.MinInt64

// Panes returns all panes, ascending. The slice is valid until the next call.
func (x *Index) Panes() []*Pane { return x.panes }

// Near returns panes among which are all that have rows in [low, high]. There can be thousands of
// others if one partition lags.
func (x *Index) Near(low, high int64) []*Pane {
	before := x.panes[:x.after(high)]
	return before[sort.Search(len(before), func(i int) bool { return before[i].reach >= low }):]
}

// Add inserts a batch and calls fn for each run of rows added to a pane, with the index of the first.
func (x *Index) Add(b *columnar.Batch, fn func(p *Pane, from int) error) error {
	if b.EventTime == nil || b.Keys == nil {
		return errors.New("a batch without event time or keys")
	}
	x.rows = slices.AppendSeq(x.rows[:0], b.Selected())
	for rows := x.rows; len(rows) > 0; {
		t := b.EventTime[rows[0]]
		if err := inRange(t); err != nil {
			return err
		}
		p, end := x.at(t)
		from, n := p.Len(), p.admit(b.EventTime, rows, p.start, end)
		if err := x.put(p, b, rows[:n]); err != nil {
			return err
		}
		if err := fn(p, from); err != nil {
			return err
		}
		rows = rows[n:]
	}
	if x.dirtyBytes > maxDirtyBytes {
		return x.Flush()
	}
	return nil
}

// maxReservedBytes limits the room that a new pane takes in advance, since the rate may drop.
const maxReservedBytes = 8 << 20

func (x *Index) put(p *Pane, b *columnar.Batch, rows []int32) error {
	// A pane tends to be as large as the one before, and growing would copy it four times over.
	if n := len(x.panes); p.Len() == 0 && n > 1 && p == x.panes[n-1] && x.panes[n-2].size <= maxReservedBytes {
		p.reserveLike(x.panes[n-2].Block)
	}
	if err := p.add(b, rows, x.state.origins); err != nil {
		return err
	}
	x.dirtyBytes += p.bytes() - p.size
	x.index(p, func(int32) int64 { return columnar.MinTime })
	return x.state.charge(p.Block, p.overhead())
}

// index makes a pane's new rows known. Those before since(partition) have been reported already.
func (x *Index) index(p *Pane, since func(partition int32) int64) {
	p.size = p.bytes()
	p.link(x.state.key)
	if x.outer {
		p.wait(since)
	}
	i, reach := x.after(p.start)-1, p.last
	if i > 0 {
		reach = max(reach, x.panes[i-1].reach)
	}
	for ; i < len(x.panes) && x.panes[i].reach < reach; i++ {
		x.panes[i].reach = reach
	}
}

// Unmatched calls fn with the unmatched rows before t, reporting each once.
func (x *Index) Unmatched(t int64, fn func(p *Pane, rows []int32) error) error {
	for _, p := range x.Near(x.reported, t) {
		x.rows = p.appendUnmatched(x.rows[:0], x.reported, t)
		for rows := range slices.Chunk(x.rows, batchRows) {
			if err := fn(p, rows); err != nil {
				return err
			}
		}
	}
	x.reported = max(x.reported, t)
	return nil
}

// Evict drops the panes whose rows are all before t.
func (x *Index) Evict(t int64) {
	kept := x.after(t) // the panes that stay move up to this index
	for _, p := range slices.Backward(x.panes[:kept]) {
		if p.last >= t {
			kept--
			x.panes[kept] = p
			continue
		}
		x.state.tables.Drop(p.start)
		x.state.release(p.Block)
	}
	x.panes = dropFirst(x.panes, kept)
}

// Flush writes the epoch's remaining rows to state. Call it before every epoch ends.
func (x *Index) Flush() error {
	x.dirtyBytes = 0
	for _, p := range x.panes {
		if p.saved == p.Len() {
			continue
		}
		x.rows = x.rows[:0]
		for i := p.saved; i < p.Len(); i++ {
			x.rows = append(x.rows, int32(i))
		}
		if err := x.state.save(p.start, p.Block, x.rows); err != nil {
			return err
		}
		p.saved = p.Len()
	}
	if !x.outer || x.reported == columnar.MinTime || x.reported == columnar.MaxTime {
		return nil // nothing has been reported, or nothing remains
	}
	for _, partition := range x.state.view.Partitions() {
		if x.state.marked(marks, partition) >= x.reported {
			continue
		}
		if err := x.state.mark(marks, partition, x.reported); err != nil {
			return err
		}
	}
	return nil
}
