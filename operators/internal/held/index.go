package held

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"math/bits"
	"slices"

	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Index buffers one input of an interval join, finds its rows by key and tracks which are unmatched.
//
// Rows are grouped into event-time panes. Each pane has an insert-only hash table and is
// evicted as a whole; a lookup probes the few panes in range. All rows are both in memory
// and in state, from which the hash tables are rebuilt.
type Index struct {
	state  *store
	length int64 // of a pane: whole seconds
	outer  bool  // unmatched rows are tracked

	panes      []*Pane // ascending
	dirtyBytes int     // approximate size of the rows not yet in state
	reported   int64   // unmatched rows before this time have been reported
	rows       []int32
}

// Pane holds the rows of one event-time interval.
type Pane struct {
	*Block
	Start, End int64
	Matched    []bool // by row; only in an outer Index

	saved int     // number of leading rows already in state
	heads []int32 // hash buckets: the newest row + 1
	next  []int32 // by row: the previous row in its bucket + 1
	// waiting holds the rows that may be reported as unmatched, bucketed by event time.
	waiting [][]int32
	width   int64 // of a bucket
}

// OpenIndex restores an Index from the given state space. length is the approximate pane
// length. Set outer to use Unmatched.
func OpenIndex(v *statestore.View, space uint8, schema *columnar.Schema, key []int, length int64, outer bool) (*Index, error) {
	state, err := openStore(v, space, schema, key)
	if err != nil {
		return nil, err
	}
	x := &Index{state: state, length: (length + second - 1) / second * second, outer: outer, reported: columnar.MinTime}
	for _, start := range state.tables.Namespaces(nil) {
		if start == marks {
			continue
		}
		p := x.pane(start)
		if _, err := state.load(start, p.Block, nil); err != nil {
			return nil, err
		}
		p.saved = p.Len()
		x.link(p)
		if outer {
			x.wait(p, x.since)
		}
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

// Near returns the panes that overlap [low, high]. There can be thousands of others if one
// partition lags.
func (x *Index) Near(low, high int64) []*Pane {
	from, _ := slices.BinarySearchFunc(x.panes, low, func(p *Pane, low int64) int { return cmp.Compare(p.End-1, low) })
	to := from
	for to < len(x.panes) && x.panes[to].Start <= high {
		to++
	}
	return x.panes[from:to]
}

// Add inserts a batch and calls fn for each run of rows added to a pane, with the index of the first.
func (x *Index) Add(b *columnar.Batch, fn func(p *Pane, from int) error) error {
	if b.EventTime == nil || b.Keys == nil {
		return errors.New("a batch without event time or keys")
	}
	var p *Pane
	x.rows = x.rows[:0]
	for i := range b.Selected() {
		if t := b.EventTime[i]; p == nil || t < p.Start || t >= p.End {
			if err := x.put(p, b, fn); err != nil {
				return err
			}
			if err := inRange(t); err != nil {
				return err
			}
			p = x.pane(t)
		}
		x.rows = append(x.rows, i)
	}
	if err := x.put(p, b, fn); err != nil {
		return err
	}
	if x.dirtyBytes > maxDirtyBytes {
		return x.Flush()
	}
	return nil
}

func (x *Index) put(p *Pane, b *columnar.Batch, fn func(p *Pane, from int) error) error {
	if len(x.rows) == 0 {
		return nil
	}
	from, size := p.Len(), p.bytes()
	if err := p.add(b, x.rows, x.state.origins); err != nil {
		return err
	}
	x.dirtyBytes += p.bytes() - size
	x.rows = x.rows[:0]
	x.link(p)
	if x.outer {
		x.wait(p, func(int32) int64 { return columnar.MinTime })
	}
	if err := x.state.charge(p.Block, p.overhead()); err != nil {
		return err
	}
	return fn(p, from)
}

// overhead returns the memory used by the pane's lookup structures.
func (p *Pane) overhead() int {
	n := 4*(cap(p.heads)+cap(p.next)) + cap(p.Matched)
	if p.waiting != nil {
		n += 24*len(p.waiting) + 4*p.Len()
	}
	return n
}

func (x *Index) pane(t int64) *Pane {
	start := calendar.FloorDiv(t, x.length) * x.length
	i, found := slices.BinarySearchFunc(x.panes, start, func(p *Pane, start int64) int { return cmp.Compare(p.Start, start) })
	if !found {
		x.panes = slices.Insert(x.panes, i, &Pane{Block: newBlock(x.state.schema), Start: start, End: start + x.length})
	}
	return x.panes[i]
}

// link adds a pane's new rows to its hash table, except those with a null key, which match nothing.
func (x *Index) link(p *Pane) {
	if p.Len() > len(p.heads) {
		p.heads = make([]int32, max(64, 2*len(p.heads), 1<<bits.Len(uint(p.Len()-1))))
		p.next = p.next[:0]
	}
	mask := uint64(len(p.heads) - 1)
	for i := len(p.next); i < p.Len(); i++ {
		if slices.ContainsFunc(x.state.key, func(c int) bool { return p.Cols[c].IsNull(i) }) {
			p.next = append(p.next, 0)
			continue
		}
		head := &p.heads[p.Keys.Hash[i]&mask]
		p.next = append(p.next, *head)
		*head = int32(i) + 1
	}
}

// wait queues a pane's new rows as candidates for Unmatched, except those before since(partition).
func (x *Index) wait(p *Pane, since func(partition int32) int64) {
	// A pane can span months, so the buckets grow in number with its rows, up to one per second.
	if buckets := min(int64(len(p.heads)), x.length/second); buckets > int64(len(p.waiting)) {
		p.rebucket(buckets)
	}
	for i := len(p.Matched); i < p.Len(); i++ {
		p.Matched = append(p.Matched, false)
		if p.Times[i] >= since(p.Keys.Partition[i]) {
			p.enqueue(int32(i))
		}
	}
}

// rebucket spreads the waiting rows over n buckets.
func (p *Pane) rebucket(n int64) {
	old := p.waiting
	p.waiting, p.width = make([][]int32, n), (p.End-p.Start+n-1)/n
	for _, rows := range old {
		for _, row := range rows {
			p.enqueue(row)
		}
	}
}

// enqueue adds a row to the bucket of its event time.
func (p *Pane) enqueue(row int32) {
	at := &p.waiting[(p.Times[row]-p.Start)/p.width]
	*at = append(*at, row)
}

// since returns the stored time up to which a partition's unmatched rows have been reported.
func (x *Index) since(partition int32) int64 {
	table := x.state.tables.Lookup(marks)
	if table == nil {
		return columnar.MinTime
	}
	slot, ok := table.Find(partition, nil)
	if !ok {
		return columnar.MinTime
	}
	return int64(binary.LittleEndian.Uint64(table.Blob(slot, 0)))
}

// Find calls fn for each row of p in [low, high] whose key equals that of the given row of
// another pane.
func (p *Pane) Find(of *Pane, row int32, low, high int64, fn func(row int32)) {
	if high < p.Start || low >= p.End {
		return
	}
	hash, key := of.Keys.Hash[row], of.Keys.Key(row)
	for j := p.heads[hash&uint64(len(p.heads)-1)]; j > 0; j = p.next[j-1] {
		i := j - 1
		if p.Keys.Hash[i] == hash && p.Times[i] >= low && p.Times[i] <= high && bytes.Equal(p.Keys.Key(i), key) {
			fn(i)
		}
	}
}

// Unmatched calls fn with the unmatched rows before t, reporting each once.
func (x *Index) Unmatched(t int64, fn func(p *Pane, rows []int32) error) error {
	for _, p := range x.panes {
		if p.Start >= t {
			break
		}
		if err := x.report(p, t, fn); err != nil {
			return err
		}
	}
	x.reported = max(x.reported, t)
	return nil
}

func (x *Index) report(p *Pane, t int64, fn func(p *Pane, rows []int32) error) error {
	first := int64(0)
	if x.reported > p.Start && len(p.waiting) > 0 {
		first = min(int64(len(p.waiting)), (x.reported-p.Start)/p.width)
	}
	x.rows = x.rows[:0]
	for s := first; s < int64(len(p.waiting)) && p.Start+s*p.width < t; s++ {
		rest := p.waiting[s][:0]
		for _, i := range p.waiting[s] {
			switch {
			case p.Times[i] >= t:
				rest = append(rest, i)
			case !p.Matched[i]:
				x.rows = append(x.rows, i)
			}
		}
		p.waiting[s] = rest
	}
	for rows := range slices.Chunk(x.rows, batchRows) {
		if err := fn(p, rows); err != nil {
			return err
		}
	}
	return nil
}

// Evict drops the panes that end at t or before.
func (x *Index) Evict(t int64) {
	for len(x.panes) > 0 && x.panes[0].End <= t {
		x.state.tables.Drop(x.panes[0].Start)
		x.state.release(x.panes[0].Block)
		x.panes = slices.Delete(x.panes, 0, 1)
	}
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
		if err := x.state.save(p.Start, p.Block, x.rows); err != nil {
			return err
		}
		p.saved = p.Len()
	}
	if !x.outer || x.reported == columnar.MinTime || x.reported == columnar.MaxTime {
		return nil // nothing has been reported, or nothing remains
	}
	table := x.state.tables.At(marks)
	for _, partition := range x.state.view.Partitions() {
		if x.since(partition) >= x.reported {
			continue
		}
		if err := x.state.put(table, partition, nil, binary.LittleEndian.AppendUint64(nil, uint64(x.reported))); err != nil {
			return err
		}
	}
	return nil
}
