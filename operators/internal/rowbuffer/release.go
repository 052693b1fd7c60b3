package rowbuffer

import (
	"cmp"
	"errors"
	"math/bits"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// Release calls fn with all unreleased rows before t, in order. The batches are dense, have
// keys and positions, and are valid only during the call. It returns operators.ErrUnfinished if the
// epoch is full first.
func (r *Rows) Release(t int64, fn func(b *columnar.Batch) error) error {
	return r.ReleaseSome(t, nil, fn)
}

// ReleaseSome is like Release with a filter. choose sees only keys and event times and
// returns the rows to pass to fn; the rest are dropped without copying their columns.
func (r *Rows) ReleaseSome(t int64, choose func(b *columnar.Batch) ([]int32, error), fn func(b *columnar.Batch) error) error {
	return r.release(t, func(b *Block, rows []int32) error { return r.emit(b, rows, choose, fn) }, new(bool))
}

// ReleaseWhile is like Release for a caller that can fill the epoch within a batch. fn returns the number
// of rows that it has taken. If that is not all, the others stay, and the result is operators.ErrUnfinished.
func (r *Rows) ReleaseWhile(t int64, fn func(b *columnar.Batch) (int, error)) error {
	stopped := false
	return r.release(t, func(b *Block, rows []int32) error {
		for len(rows) > 0 && !stopped {
			batch := rows[:min(len(rows), batchRows)]
			n, err := fn(r.out.take(b, batch, r.state.origins))
			if err != nil {
				return err
			}
			stopped, rows = n < len(batch), rows[n:]
		}
		return r.externalSort.add(b, rows) // marks are times, so a pane cannot take rows back
	}, &stopped)
}

// release passes the rows before t to emit, which may set *stopped and sort them externally instead.
func (r *Rows) release(t int64, emit func(b *Block, rows []int32) error, stopped *bool) error {
	for first := true; r.externalSort.before(t) || r.frontier(t) < t; first = false {
		if *stopped || !first && r.state.view.EpochFull() {
			return operators.ErrUnfinished
		}
		if !r.externalSort.before(r.frontier(t)) {
			if err := r.releasePane(t, emit); err != nil {
				return err
			}
		}
		if err := r.releaseSorted(r.frontier(t), emit); err != nil {
			return err
		}
	}
	r.released = max(r.released, t)
	return nil
}

// Earliest returns a time that no unreleased row precedes, or MaxTime if there is none. It reads no state.
func (r *Rows) Earliest() int64 {
	t := r.externalSort.earliest()
	for _, p := range r.panes {
		if p.start >= t {
			break
		}
		if p.stored || p.rows == nil {
			return min(t, max(p.start, r.released))
		}
		for _, i := range p.rows.pending {
			t = min(t, p.rows.Times[i])
		}
	}
	return t
}

// frontier returns a time, at most t, before which no pane has an unreleased row.
func (r *Rows) frontier(t int64) int64 {
	if len(r.panes) == 0 {
		return t
	}
	return min(t, max(r.panes[0].start, r.released))
}

// releaseSorted emits some of the external sort's rows before t.
func (r *Rows) releaseSorted(t int64, emit func(b *Block, rows []int32) error) error {
	if !r.externalSort.before(t) {
		return nil
	}
	rows, err := r.externalSort.take(t, r.piece)
	if err != nil {
		return err
	}
	return emit(r.piece, rows)
}

// releasePane passes on the first pane's rows before t, or as many as the epoch has room for.
func (r *Rows) releasePane(t int64, emit func(b *Block, rows []int32) error) error {
	p, end := r.panes[0], t
	if len(r.panes) > 1 {
		end = min(t, r.panes[1].start)
	}
	if err := r.load(p); err != nil {
		return err
	}
	if p.large {
		return r.sortFirstExternally()
	}
	if r.externalSort.before(end) {
		emit = r.externalSort.add
	}
	c := p.rows
	for rows := r.due(c, end); len(rows) > 0; {
		n, full := min(len(rows), r.batch), false
		if n < len(rows) && r.state.view.EpochFull() {
			for n < len(rows) && c.Times[rows[n]] == c.Times[rows[n-1]] { // marks are times
				n++
			}
			full = n < len(rows)
		}
		r.noteReleased(p, rows[:n])
		if err := emit(c.Block, rows[:n]); err != nil {
			return err
		}
		rows = rows[n:]
		if full {
			c.pending, r.released = append(c.pending, rows...), c.Times[rows[0]]
			return operators.ErrUnfinished
		}
	}
	r.released = max(r.released, end)
	if end == t && len(c.pending) > 0 {
		return nil
	}
	return r.dropFirst()
}

// load reads a pane's stored rows into memory, unless it is large.
func (r *Rows) load(p *pane) (err error) {
	c := r.cache(p)
	if !p.stored || p.large {
		return nil
	}
	if p.large = p.size > pieceBytes && !r.state.view.HasRoom(int64(p.size)); p.large {
		return nil
	}
	c.pending, err = r.state.load(p.start, c.Block, c.pending)
	if p.large = errors.Is(err, errTooLarge); p.large {
		return nil
	}
	p.stored = false
	p.cover(c.Times)
	return err
}

// sortFirstExternally moves all rows of the first pane to the external sort.
func (r *Rows) sortFirstExternally() error {
	p := r.panes[0]
	if err := r.save(p); err != nil {
		return err
	}
	r.state.release(p.rows.Block)
	p.rows = nil
	if err := r.state.drain(p.start, r.externalSort.add); err != nil {
		return err
	}
	r.panes = dropFirst(r.panes, 1)
	return nil
}

// due removes the rows before t from the pending ones, and returns them in order.
func (r *Rows) due(c *cached, t int64) []int32 {
	rows, rest := r.scratch[:0], c.pending[:0]
	low, high := columnar.MaxTime, columnar.MinTime
	for _, i := range c.pending {
		if at := c.Times[i]; at < t {
			rows = append(rows, i)
			low = min(low, at)
			high = max(high, at)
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
