package parquet

import (
	"slices"
	"sync"

	"github.com/millrace/millrace/operators/columnar"
)

const (
	maxGroupsAhead = 4
	aheadBytes     = 16 << 20 // limits the stored chunks of such a group, and again its batches
	aheadHeldBytes = 64 << 20 // limits its pages, as workspace.hold counts them
)

// groupQueue holds the next row groups, which other goroutines decode. As with text (package readahead), the reader
// alone reads the file and reports errors and warnings: once a group has any, or is too large, it decodes the rest itself.
type groupQueue struct {
	limit  int
	groups []*queuedGroup // consecutive, apart from those that are skipped
	spare  *queuedGroup
}

// queuedGroup is a row group as batches. Its goroutine owns all but index until done.
type queuedGroup struct {
	index   int
	done    sync.WaitGroup
	reader  *reader
	buffers [][]*columnar.Buffer // by batch and column
	rows    []int                // by batch; the batches can end before the group does
	taken   int                  // batches
}

// ReadAhead lets r use so many processors, until the next SeekRow.
func (r *reader) ReadAhead(processors int) {
	if processors > 1 && len(r.cursors) > 0 {
		r.queue.limit = min(processors+1, maxGroupsAhead)
	}
}

// enqueue starts to decode another row group, in batches of limit rows.
func (r *reader) enqueue(limit int) {
	q, index := &r.queue, r.group+1
	if n := len(q.groups); n > 0 {
		index = q.groups[n-1].index + 1
	} else if !r.entered {
		return // the fetcher must get the groups in order
	}
	if len(q.groups) >= q.limit {
		return
	}
	for r.fetcher.skipped[index] {
		index++
	}
	if !r.fetcher.fitsQueue(index, limit) {
		return
	}
	g := q.spare
	q.spare = nil
	if g == nil {
		g = &queuedGroup{reader: r.clone()}
	}
	g.index = index
	g.rows = g.rows[:0]
	g.taken = 0
	g.reader.group = index
	g.reader.inGroup = 0
	g.reader.entered = true
	for _, c := range g.reader.cursors {
		c.enter(r.fetcher, index)
	}
	q.groups = append(q.groups, g)
	g.done.Go(func() { g.decode(limit) })
}

// fitsQueue reports whether a group fills a batch, and is so small that open reads all of it.
func (f *fetcher) fitsQueue(group, limit int) bool {
	if group >= len(f.groups) || f.groups[group].Rows < int64(limit) {
		return false
	}
	var sum int64
	for _, c := range f.columns {
		size := f.groups[group].Chunks[c].Meta.Bytes
		if sum += size; size < 0 || size > f.window || sum > aheadBytes {
			return false
		}
	}
	return true
}

func (g *queuedGroup) decode(limit int) {
	for r, bytes := g.reader, 0; r.group == g.index && bytes < aheadBytes; {
		rows, err := r.decode(r.withinGroup(limit))
		if err != nil || len(r.faults) > 0 || r.fitter.Epochs.Warning != "" {
			return
		}
		bytes += size(r.flat) + size(r.nested)
		if len(g.buffers) == len(g.rows) {
			g.buffers = append(g.buffers, make([]*columnar.Buffer, len(r.columns)))
		}
		r.swap(g.buffers[len(g.rows)])
		g.rows = append(g.rows, rows)
	}
}

// takeQueued is decode for rows that are in the queue. It returns 0 if the next ones are not.
func (r *reader) takeQueued(limit int) (rows int) {
	q := &r.queue
	if len(q.groups) == 0 || q.groups[0].index != r.group {
		return 0
	}
	g := q.groups[0]
	g.done.Wait()
	if g.taken == len(g.rows) || g.rows[g.taken] > limit {
		q.stop()
		return 0
	}
	r.swap(g.buffers[g.taken])
	rows, r.faults = g.rows[g.taken], r.faults[:0]
	g.taken++
	r.inGroup += int64(rows)
	r.passFinishedGroups()
	if r.group != g.index {
		q.groups, q.spare = slices.Delete(q.groups, 0, 1), g
	}
	return rows
}

// swap exchanges the decoded values with buffers, which has an entry for each column.
func (r *reader) swap(buffers []*columnar.Buffer) {
	for i, c := range r.columns {
		if c.null != nil {
			continue
		}
		if buffers[i] == nil {
			buffers[i] = columnar.NewBuffer(c.out.Type, 0)
		}
		c.out, buffers[i] = buffers[i], c.out
	}
}

// stop waits for the goroutines, and ends the reading ahead.
func (q *groupQueue) stop() {
	for _, g := range q.groups {
		g.done.Wait()
	}
	*q = groupQueue{}
}
