package rowbuffer

import (
	"fmt"
	"slices"
	"sort"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// second is the length of the shortest pane, in microseconds.
	second = 1_000_000
	// paneBytes is the size at which a pane ends. Its fixed costs are then spread over many rows.
	paneBytes = 256 << 10
	// overfull is how many times that size a pane has when it is halved, because rows keep
	// arriving in its midst.
	overfull = 16
	// lookback is how long before its first row a pane starts, to leave room for rows out of order.
	lookback = 3600 * second

	minTime, maxTime = columnar.MinTime / 4, columnar.MaxTime / 4
)

// timeline assigns event times to panes.
//
// A pane has buffers, a namespace in state and output batches of its own. If all panes had one
// length, a quiet stream would pay for these with each row. So a pane lasts until it is full, in
// whole units of time. A row goes to the last pane that starts no later than it.
//
// A pane can hold rows beyond the start of the next one: rows stay where they are when it is
// halved, and a restart can combine the panes of several tasks.
type timeline[P interface{ bounds() *extent }] struct {
	panes  []P   // ascending by start
	unit   int64 // panes start at its multiples
	full   int   // paneBytes, except in tests
	create func(start int64) P
}

// extent is what a timeline knows of a pane.
type extent struct {
	start int64 // no row is earlier; names the pane in state
	last  int64 // the time of the latest row
	size  int   // of the rows, in bytes
	reach int64 // no row of this pane or an earlier one is later; see extend
}

func newExtent(start int64) extent { return extent{start: start, last: start, reach: columnar.MinTime} }

func (e *extent) bounds() *extent { return e }

// admit counts the leading rows that belong to the pane and lie in [from, end), and extends the
// pane to them.
func (e *extent) admit(times []int64, rows []int32, from, end int64) int {
	from, end = max(from, e.start, minTime), min(end, maxTime+1)
	for n, i := range rows {
		if times[i] < from || times[i] >= end {
			return n
		}
		e.last = max(e.last, times[i])
	}
	return len(rows)
}

// cover extends the pane to rows that were read from state.
func (e *extent) cover(times []int64) {
	for _, t := range times {
		e.last = max(e.last, t)
	}
}

// at returns the pane for a row at time t, creating it if needed. Other rows from its start to
// just before end belong there too.
func (l *timeline[P]) at(t int64) (p P, end int64) {
	i := l.after(t)
	if start, needed := l.newStart(i, t); needed {
		l.panes = slices.Insert(l.panes, i, l.create(start))
		i++
	}
	p, end = l.panes[i-1], columnar.MaxTime
	if i < len(l.panes) {
		end = l.panes[i].bounds().start
	}
	if e := p.bounds(); e.size >= l.full {
		end = min(end, l.floor(e.last)+l.unit)
	}
	return p, end
}

// after returns the index of the first pane that starts after t.
func (l *timeline[P]) after(t int64) int {
	return sort.Search(len(l.panes), func(i int) bool { return l.panes[i].bounds().start > t })
}

// extend makes the times of a pane's new rows known to near.
func (l *timeline[P]) extend(p P) {
	i, reach := l.after(p.bounds().start)-1, p.bounds().last
	if i > 0 {
		reach = max(reach, l.panes[i-1].bounds().reach)
	}
	for ; i < len(l.panes) && l.panes[i].bounds().reach < reach; i++ {
		l.panes[i].bounds().reach = reach
	}
}

// near returns panes among which are all that have rows in [low, high].
func (l *timeline[P]) near(low, high int64) []P {
	before := l.panes[:l.after(high)]
	return before[sort.Search(len(before), func(i int) bool { return before[i].bounds().reach >= low }):]
}

// expire removes the panes whose rows are all before t, and calls drop for each.
func (l *timeline[P]) expire(t int64, drop func(p P)) {
	kept := l.after(t) // the panes that stay move up to this index
	for _, p := range slices.Backward(l.panes[:kept]) {
		if p.bounds().last < t {
			drop(p)
			continue
		}
		kept--
		l.panes[kept] = p
	}
	l.panes = dropFirst(l.panes, kept)
}

// bytes returns the size of all rows.
func (l *timeline[P]) bytes() (size int) {
	for _, p := range l.panes {
		size += p.bounds().size
	}
	return size
}

// newStart decides whether a row at t needs a new pane at index i, and where that starts.
func (l *timeline[P]) newStart(i int, t int64) (start int64, needed bool) {
	if i == 0 {
		return l.floor(t - lookback), true
	}
	e := l.panes[i-1].bounds()
	switch lastUnit := l.floor(e.last); {
	case e.size >= l.full && t >= lastUnit+l.unit:
		return max(lastUnit+l.unit, l.floor(t-lookback)), true
	case e.size >= overfull*l.full && t < lastUnit && t >= e.start+l.unit:
		// Starting at t would give a pane to each row of a descending stream.
		return l.floor(e.start + (t-e.start+l.unit)/2), true
	}
	return 0, false
}

func (l *timeline[P]) floor(t int64) int64 { return calendar.FloorDiv(t, l.unit) * l.unit }

// inRange rejects event times whose sums or differences could overflow.
func inRange(t int64) error {
	if t < minTime || t > maxTime {
		return fmt.Errorf("an event time of %d us is too far from 1970", t)
	}
	return nil
}

// dropFirst removes the first n elements of a list without moving the others.
func dropFirst[T any](list []T, n int) []T {
	clear(list[:n])
	return list[n:]
}
