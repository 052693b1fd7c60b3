package rowbuffer

import (
	"errors"
	"math"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Index buffers one input of an interval join, finds its rows by key and tracks which are unmatched.
//
// Rows are grouped into event-time panes. Each pane has an insert-only hash table and is
// evicted as a whole; a lookup probes the few panes in range. These rows are both in memory
// and in state, as batches, from which the hash tables are rebuilt.
//
// Under memory pressure the Index spills: new rows go to keyedPanes, and the others follow a few
// megabytes an epoch. Lookups read both. A restart reads only the batches.
type Index struct {
	state *store
	outer bool // unmatched rows are tracked

	timeline[*Pane]
	dirtyBytes int   // approximate size of the rows not yet in state
	reported   int64 // the panes' unmatched rows before this time have been reported
	unmarked   bool  // it has passed a row since it was saved
	rows       []int32

	keyed    *keyedPanes
	waiting  *externalSort // the keyed rows that had no match when they were stored, until they are due
	spilling bool          // new rows go to keyed
	fitted   int           // the size of the panes when spilling began
	arrived  int           // the size of the rows that have gone to keyed in this epoch
	piece    *Pane         // rows on their way to keyed, or out of waiting
	chosen   []int32
}

// Reach is how far before and after a row its partners can be, in event time.
type Reach struct{ Back, Ahead int64 }

// span returns the range of the partners of some rows.
func (r Reach) span(times []int64, rows []int32) (low, high int64) {
	low, high = maxTime, minTime
	for _, i := range rows {
		low, high = min(low, times[i]), max(high, times[i])
	}
	return low - r.Back, high + r.Ahead
}

// OpenIndex restores an Index from the given state space. length is the approximate length of
// the shortest pane. Set outer to use Unmatched.
func OpenIndex(v *statestore.View, space uint8, schema *columnar.Schema, key []int, length int64, outer bool) (*Index, error) {
	state, err := openStore(v, space, schema, key)
	if err != nil {
		return nil, err
	}
	x := &Index{state: state, outer: outer, reported: columnar.MinTime, piece: &Pane{Block: newBlock(schema)}}
	x.unit, x.full = (length+second-1)/second*second, paneBytes
	x.create = func(start int64) *Pane { return newIndexPane(schema, start) }
	codec, err := openRowCodec(state)
	if err != nil {
		return nil, err
	}
	if x.keyed, err = openKeyedPanes(state, codec, x.unit); err != nil {
		return nil, err
	}
	if x.waiting, err = openExternalSort(state, codec); err != nil {
		return nil, err
	}
	return x, x.load()
}

// reportedSpace is the namespace whose marks are the times up to which the panes' unmatched rows have
// been reported.
const reportedSpace = math.MinInt64

// load rebuilds the panes.
func (x *Index) load() error {
	reported, err := x.state.marks(reportedSpace)
	if err != nil {
		return err
	}
	for _, start := range x.state.tables.Between(reportedSpace+1, math.MaxInt64, nil) {
		p := x.create(start)
		err := x.state.read(start, statestore.AllPartitions, p.Block, func(read *page) error {
			p.batches = append(p.batches, read.batches...)
			return nil
		})
		if err != nil {
			return err
		}
		if p.saved = p.Len(); p.saved == 0 {
			x.drop(p)
			continue
		}
		p.cover(p.Times)
		x.panes = append(x.panes, p)
		x.index(p, reported)
		if err := x.state.chargeRestored(p.Block, p.overhead()); err != nil {
			return err
		}
		// The budget may have been lowered. The rows must be in memory until they have moved, but if
		// they used up the budget, they could not move.
		x.checkPressure()
		if x.spilling {
			x.state.release(p.Block)
		}
	}
	return nil
}

// Panes returns all panes in memory, ascending. The slice is valid until the next call.
func (x *Index) Panes() []*Pane { return x.panes }

// Near returns panes among which are all in memory that have rows in [low, high]. There can be
// thousands of others if one partition lags.
func (x *Index) Near(low, high int64) []*Pane { return x.near(low, high) }

// Add inserts a batch and calls fn for each run of rows added to a pane, with the index of the first.
// The pane may be valid only during the call.
func (x *Index) Add(b *columnar.Batch, fn func(p *Pane, from int) error) error {
	if b.EventTime == nil || b.Keys == nil {
		return errors.New("a batch without event time or keys")
	}
	x.rows = slices.AppendSeq(x.rows[:0], b.Selected())
	x.checkPressure()
	if x.spilling {
		return x.addKeyed(b, x.rows, fn)
	}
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
		return x.save()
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
	x.index(p, nil)
	return x.state.charge(p.Block, p.overhead())
}

// index makes a pane's new rows known. Those before the marks have been reported already.
func (x *Index) index(p *Pane, reported marks) {
	p.size = p.bytes()
	p.link(x.state.key)
	if x.outer {
		p.wait(reported)
	}
	x.extend(p)
}

// Evict drops the panes whose rows are all before t.
func (x *Index) Evict(t int64) {
	x.expire(t, x.drop)
	x.keyed.evict(t)
}

func (x *Index) drop(p *Pane) {
	x.state.tables.Drop(p.start)
	x.state.release(p.Block)
}

// Flush writes the epoch's remaining rows to state. Call it before every epoch ends.
func (x *Index) Flush() error {
	if err := x.save(); err != nil {
		return err
	}
	if err := x.saveReported(); err != nil {
		return err
	}
	return x.spill()
}

// save writes the panes' new rows to state.
func (x *Index) save() error {
	x.dirtyBytes = 0
	for _, p := range x.panes {
		if p.saved == p.Len() {
			continue
		}
		x.rows = appendRange(x.rows[:0], p.saved, p.Len())
		batches, err := x.state.save(p.start, p.Block, x.rows)
		if err != nil {
			return err
		}
		p.saved, p.batches = p.Len(), append(p.batches, batches...)
	}
	return nil
}

// appendRange appends the numbers in [from, to).
func appendRange(dst []int32, from, to int) []int32 {
	for i := from; i < to; i++ {
		dst = append(dst, int32(i))
	}
	return dst
}
