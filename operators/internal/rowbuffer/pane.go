package rowbuffer

import (
	"bytes"
	"cmp"
	"math/bits"
	"slices"
	"sort"

	"github.com/millrace/millrace/operators/columnar"
)

// Pane holds an Index's rows of one event-time interval, and finds them by key and time.
//
// Most keys have few rows, so a hash bucket is a chain. Once a lookup has passed too many rows of
// a chain because of their time, the bucket becomes a list by time, in which lookups search.
type Pane struct {
	*Block
	extent
	// Resolved is true for the rows that have matched, or were reported as unmatched. It is nil unless the
	// Index is outer.
	Resolved []bool

	saved   int           // number of leading rows already in state
	batches []storedBatch // those that hold them
	moved   []bool        // by row: it is in a keyed pane instead; nil until one is

	heads      []int32 // hash buckets: the newest row + 1, or the complement of an index into busy
	links      []link  // by row
	busy       []SortedList[int32]
	busyRows   int
	prefetched int64 // keeps the loads of Candidates from being optimized away

	// waiting holds the rows that may be reported as unmatched, bucketed by event time.
	waiting  [][]int32
	width    int64 // of a bucket
	bucketed int   // the number of rows for which the buckets were made
}

// link is a row's entry in the hash table.
type link struct {
	tag  uint32 // the high half of the key's hash
	next int32  // the previous row in its chain + 1
}

// maxPassed is the number of rows outside its time range that a lookup may pass in a chain.
const maxPassed = 16

func newIndexPane(schema *columnar.Schema, start int64) *Pane {
	return &Pane{Block: newBlock(schema), extent: newExtent(start)}
}

// overhead returns the memory used by the pane's lookup structures.
func (p *Pane) overhead() int {
	n := 4*(cap(p.heads)+p.busyRows) + 8*cap(p.links) + 32*cap(p.busy) + cap(p.Resolved) + 24*cap(p.batches)
	if p.waiting != nil {
		n += 24*len(p.waiting) + 4*p.Len()
	}
	return n
}

// link adds the new rows to the hash table, except those with a null in a key column, which
// match nothing.
func (p *Pane) link(key []int) {
	if p.Len() > len(p.heads) {
		room := cap(p.Times)
		p.heads = make([]int32, max(64, 1<<bits.Len(uint(room-1))))
		p.links = slices.Grow(p.links[:0], room)
		p.busy = nil
		p.busyRows = 0
	}
	from := len(p.links)
	p.links = slices.Grow(p.links, p.Len()-from)[:p.Len()]
	for i := from; i < len(p.links); i++ {
		hash := p.Keys.Hash[i]
		p.links[i] = link{tag: uint32(hash >> 32)}
		switch head := p.bucket(hash); {
		case p.hasNull(key, i):
		case *head < 0:
			p.busy[^*head].Add(int32(i))
			p.busyRows++
		default:
			p.links[i].next, *head = *head, int32(i)+1
		}
	}
}

func (p *Pane) bucket(hash uint64) *int32 { return &p.heads[hash&uint64(len(p.heads)-1)] }

func (p *Pane) hasNull(columns []int, row int) bool {
	for _, c := range columns {
		if p.Cols[c].IsNull(row) {
			return true
		}
	}
	return false
}

// Candidates sets into to the rows of another pane, from the given one on, that may have a match
// in p within their reach. It also loads what Find will read for them: no
// branch depends on a load here, so the CPU waits for many at once.
func (p *Pane) Candidates(into []int32, of *Pane, from int, r Reach) []int32 {
	into = slices.Grow(into[:0], of.Len()-from)[:of.Len()-from]
	n := 0
	low := p.start - r.Ahead
	high := p.last + r.Back
	for row := from; row < of.Len(); row++ {
		if t := of.Times[row]; t >= low && t <= high {
			into[n] = int32(row)
			n += bit(*p.bucket(of.Keys.Hash[row]) != 0)
		}
	}
	var sum int64
	for _, row := range into[:n] {
		i := max(*p.bucket(of.Keys.Hash[row]), 1) - 1
		sum += int64(p.links[i].tag) + p.Times[i]
	}
	p.prefetched = sum
	return into[:n]
}

// Find appends the rows of p in [low, high] whose key equals that of the given row of another pane.
func (p *Pane) Find(dst []int32, of *Pane, row int32, low, high int64) []int32 {
	hash := of.Keys.Hash[row]
	head, tag := p.bucket(hash), uint32(hash>>32)
	if *head < 0 {
		return p.search(dst, &p.busy[^*head], of.Keys.Key(row), low, high)
	}
	passed := 0
	for j := *head; j > 0; j = p.links[j-1].next {
		switch i := j - 1; {
		case p.links[i].tag != tag || p.Times[i] < low || p.Times[i] > high:
			passed++
		case p.holds(i, of.Keys.Key(row)):
			dst = append(dst, i)
		}
	}
	if passed > maxPassed {
		p.makeBusy(head)
	}
	return dst
}

// holds reports whether a row has a key, and has not moved.
func (p *Pane) holds(row int32, key []byte) bool {
	return bytes.Equal(p.Keys.Key(row), key) && !p.hasMoved(row)
}

func (p *Pane) hasMoved(row int32) bool { return p.moved != nil && p.moved[row] }

// makeBusy replaces a chain by a list.
func (p *Pane) makeBusy(head *int32) {
	rows := make([]int32, 0, 2*maxPassed)
	for j := *head; j > 0; j = p.links[j-1].next {
		rows = append(rows, j-1)
	}
	slices.Reverse(rows)
	*head = ^int32(len(p.busy))
	p.busy, p.busyRows = append(p.busy, SortedList[int32]{items: rows}), p.busyRows+len(rows)
}

// search is Find in a busy bucket.
func (p *Pane) search(dst []int32, bucket *SortedList[int32], key []byte, low, high int64) []int32 {
	times := p.Times
	rows := bucket.Items(func(i, j int32) int { return cmp.Compare(times[i], times[j]) })
	for _, i := range rows[sort.Search(len(rows), func(n int) bool { return times[rows[n]] >= low }):] {
		if times[i] > high {
			break
		}
		if p.holds(i, key) {
			dst = append(dst, i)
		}
	}
	return dst
}

// wait queues the new rows as candidates for appendUnmatched, except those before the marks.
func (p *Pane) wait(reported marks) {
	if p.Len() > 2*p.bucketed || (p.last-p.start)/p.width >= int64(len(p.waiting)) {
		p.rebucket()
	}
	for i := len(p.Resolved); i < p.Len(); i++ {
		p.Resolved = append(p.Resolved, reported != nil && p.Times[i] < reported.of(p.Keys.Partition[i]))
		if !p.Resolved[i] {
			p.enqueue(int32(i))
		}
	}
}

// clearResolved sets Resolved to false for all rows.
func (p *Pane) clearResolved() { p.Resolved = append(p.Resolved[:0], make([]bool, p.Len())...) }

// unresolved removes the resolved rows from a list.
func (p *Pane) unresolved(rows []int32) []int32 {
	return slices.DeleteFunc(rows, func(i int32) bool { return p.Resolved[i] })
}

// rebucket spreads the waiting rows over buckets that cover twice the pane's length. A pane can
// span months, so they grow in number with its rows, up to one per second.
func (p *Pane) rebucket() {
	old, length := p.waiting, p.last-p.start
	p.bucketed, p.width = p.Len(), max(second, length/int64(p.Len()/4+1))
	p.waiting = make([][]int32, 2*(length/p.width+1))
	for _, rows := range old {
		for _, row := range rows {
			p.enqueue(row)
		}
	}
}

// enqueue adds a row to the bucket of its event time.
func (p *Pane) enqueue(row int32) {
	at := &p.waiting[(p.Times[row]-p.start)/p.width]
	*at = append(*at, row)
}

// appendUnmatched takes the rows before t out of waiting, and appends those that are unmatched.
// None before since is waiting.
func (p *Pane) appendUnmatched(dst []int32, since, t int64) []int32 {
	first, last := (max(since, p.start)-p.start)/p.width, (min(t, p.last)-p.start)/p.width
	for s := first; s <= last; s++ {
		rest := p.waiting[s][:0]
		for _, i := range p.waiting[s] {
			switch {
			case p.Times[i] >= t:
				rest = append(rest, i)
			case !p.Resolved[i] && !p.hasMoved(i):
				dst = append(dst, i)
			}
		}
		p.waiting[s] = rest
	}
	return dst
}
