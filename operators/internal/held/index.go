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

// Index keeps the rows of one input for a time, finds them by key, and says which of them
// have met nobody.
//
// Rows lie in panes of event time, and each pane has a hash table that only grows, so that
// a pane is forgotten as a whole. A look-up asks the few panes that lie within reach. All
// rows are in memory; state has them, too, and the hash tables are made again from it.
type Index struct {
	state  *store
	length int64 // of a pane: whole seconds
	outer  bool  // somebody asks for rows that have met nobody

	panes      []*Pane // ascending
	dirtyBytes int     // bytes of rows that state does not have, about
	reported   int64   // rows before it have been asked for
	rows       []int32
}

// Pane is the rows of a stretch of event time.
type Pane struct {
	*Block
	Start, End int64
	Matched    []bool // by row; of an Index that is asked for lonely rows

	saved int     // how many rows state has: the first ones
	heads []int32 // by the low bits of the hash: the last row, from 1 on
	next  []int32 // by row: the one before it with these bits
	// waiting holds the rows that may be asked for as lonely, in buckets of event time.
	waiting [][]int32
	width   int64 // of a bucket
}

// OpenIndex finds the rows that an earlier epoch has kept in the given space of an
// operator's state. Panes are about as long as length. Lonely says that Lonely will be called.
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

// marks is the namespace that says of each state partition, under the empty key, up to where
// lonely rows have been asked for.
const marks = math.MinInt64

// Panes are all panes, ascending. They are lent until the next call.
func (x *Index) Panes() []*Pane { return x.panes }

// Near are the panes with rows from low to high. There may be thousands of others where one
// partition is far behind another.
func (x *Index) Near(low, high int64) []*Pane {
	from, _ := slices.BinarySearchFunc(x.panes, low, func(p *Pane, low int64) int { return cmp.Compare(p.End-1, low) })
	to := from
	for to < len(x.panes) && x.panes[to].Start <= high {
		to++
	}
	return x.panes[from:to]
}

// Add takes the rows of a batch in and calls fn with each run of them: the rows of a pane
// from one on.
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

// beside is the memory that a pane takes for finding its rows.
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

// link lets the new rows of a pane be found. Those with a null in their key are not: null
// equals nothing.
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

// wait notes the new rows of a pane that may turn out lonely: those of a partition from
// the time that since says on.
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

// since is up to where the lonely rows of a partition have left, as far as state knows.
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

// Find calls fn with the rows of a pane that have the key of a row of another pane and an
// event time from low to high.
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

// Lonely calls fn with the rows before t that have met nobody, once each.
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

// Forget drops the panes that end at t or before.
func (x *Index) Evict(t int64) {
	for len(x.panes) > 0 && x.panes[0].End <= t {
		x.state.tables.Drop(x.panes[0].Start)
		x.state.release(x.panes[0].Block)
		x.panes = slices.Delete(x.panes, 0, 1)
	}
}

// Settle writes the rows of the epoch to state. It is to be called before an epoch ends.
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
		return nil // nobody has left, or nobody is left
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
