package rowbuffer

import (
	"bytes"
	"errors"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// closing is a window of a Ranked whose results are being emitted, in the order of their keys. If that
// takes several epochs, each state partition stores the key at which it continues.
type closing struct {
	label, at int64 // at is the event time of the results
	resume    map[int32][]byte
	fn        func(b *columnar.Batch, ranks []int64) error
}

// emitted reports whether an earlier epoch has emitted a key.
func (c *closing) emitted(partition int32, key []byte) bool {
	return bytes.Compare(key, c.resume[partition]) < 0
}

// Release drops the windows that are due, earliest first. due also returns the event time of a
// window's results. fn gets their rows, ordered by key and rank, with the 1-based ranks; both are
// valid only during the call. A batch can span several windows. Release returns
// operators.ErrUnfinished if the epoch is full first.
func (r *Ranked) Release(due func(label int64) (at int64, ok bool), fn func(b *columnar.Batch, ranks []int64) error) error {
	err := r.release(due, fn)
	if err != nil && !errors.Is(err, operators.ErrUnfinished) {
		return err
	}
	if failed := r.emit(fn); failed != nil {
		return failed
	}
	return err
}

func (r *Ranked) release(due func(label int64) (at int64, ok bool), fn func(b *columnar.Batch, ranks []int64) error) (err error) {
	for first := true; len(r.windows)+len(r.spilled) > 0; first = false {
		c, ok := closing{fn: fn}, false
		spilled := len(r.windows) == 0 || len(r.spilled) > 0 && r.spilled[0] <= r.windows[0].label
		if spilled {
			c.label = r.spilled[0]
		} else {
			c.label = r.windows[0].label
		}
		if c.at, ok = due(c.label); !ok {
			break
		}
		if !first && r.state.view.EpochFull() {
			return operators.ErrUnfinished
		}
		if c.resume, err = r.readProgress(c.label); err != nil {
			return err
		}
		if spilled {
			err = r.closeSpilled(&c)
		} else {
			err = r.closeInMemory(&c)
		}
		if err != nil {
			return err
		}
		r.progress.Drop(c.label)
	}
	return nil
}

// closeInMemory adds the first window's live rows to the results, and emits each full batch.
func (r *Ranked) closeInMemory(c *closing) error {
	w := r.windows[0]
	if len(w.unemitted) == 0 {
		r.sorted = w.sortKeys(r.sorted[:0])
		w.unemitted = r.sorted
		if c.resume != nil {
			w.unemitted = slices.DeleteFunc(r.sorted, func(k place) bool { return c.emitted(w.partitionOf(k.row), w.keys.Key(k.row)) })
		}
	}
	for r.chosen = r.chosen[:0]; len(w.unemitted) > 0; {
		r.choose(w, w.unemitted[0].row)
		if w.unemitted = w.unemitted[1:]; len(r.ranks)+len(r.chosen) < r.batchRows && len(w.unemitted) > 0 {
			continue
		}
		if err := r.collect(w.Block, c); err != nil {
			return err
		}
		if len(w.unemitted) > 0 && r.state.view.EpochFull() {
			r.sorted = nil // w keeps the memory
			return r.pause(c, w.keys.Key(w.unemitted[0].row))
		}
	}
	r.windows = dropFirst(r.windows, 1)
	r.retire(w)
	return nil
}

// rankedRow is a result.
type rankedRow struct {
	row  int32
	rank int64
}

// rankCounter numbers the rows of a key, which it must get in order.
type rankCounter struct {
	rows, rank int64
	order      []byte // of the last row
}

// next returns the rank of the next row. It ties with the one before if order is the same, and not nil.
func (c *rankCounter) next(order []byte) int64 {
	if c.rows++; c.rows == 1 || order == nil || !bytes.Equal(order, c.order) {
		c.rank, c.order = c.rows, append(c.order[:0], order...)
	}
	return c.rank
}

// choose appends the rows of key k to r.chosen.
func (r *Ranked) choose(w *ranking, k int32) {
	rank, first := int64(0), len(r.chosen)
	for _, p := range slices.Backward(w.worstFirst(&w.heaps[k], r)) {
		if n := len(r.chosen); !r.ties || n == first || !bytes.Equal(w.order.Key(p.row), w.order.Key(r.chosen[n-1].row)) {
			rank = int64(n - first + 1)
		}
		r.chosen = append(r.chosen, rankedRow{p.row, rank})
	}
	if !r.ties {
		return
	}
	first = len(r.chosen)
	for row := w.firstTied[k]; row > 0; row = w.nextTied[row-1] {
		r.chosen = append(r.chosen, rankedRow{row - 1, rank})
	}
	slices.SortFunc(r.chosen[first:], func(a, b rankedRow) int { return w.compare(r.state.origins, a.row, b.row) })
}

// collect moves r.chosen of a block to the results.
func (r *Ranked) collect(b *Block, c *closing) error {
	for chosen := range slices.Chunk(r.chosen, batchRows) {
		r.rows = r.rows[:0]
		for _, result := range chosen {
			r.rows, r.ranks = append(r.rows, result.row), append(r.ranks, result.rank)
		}
		from := r.out.Len()
		r.out.takeValues(b, r.rows)
		for i := range r.rows {
			r.out.Times[from+i] = c.at
		}
		if err := r.emitIfFull(c.fn); err != nil {
			return err
		}
	}
	r.chosen = r.chosen[:0]
	return nil
}

// closeSpilled moves all rows of the first spilled window to the keyed layout, and then reads that in order.
func (r *Ranked) closeSpilled(c *closing) error {
	if len(r.windows) > 0 && r.windows[0].label == c.label {
		w := r.windows[0]
		r.windows = dropFirst(r.windows, 1)
		if err := r.moveToKeyed(w); err != nil {
			return err
		}
	}
	err := r.state.drain(c.label, func(b *Block, rows []int32) error {
		order, err := r.orderOf(b)
		if err != nil {
			return err
		}
		return r.keyed.add(c.label, b, rows, order)
	})
	if err != nil {
		return err
	}
	if err := r.collectKeyed(c); err != nil {
		return err
	}
	r.keyed.drop(c.label)
	r.spilled = r.spilled[1:]
	return nil
}

// collectKeyed adds the top rows of a window's keys to the results, and emits each full batch.
func (r *Ranked) collectKeyed(c *closing) error {
	span := statestore.Span{Partition: statestore.AllPartitions}
	for i, p := range r.state.view.Partitions() {
		if i == 0 || bytes.Compare(c.resume[p], span.From) < 0 {
			span.From = c.resume[p]
		}
	}
	var key, entry []byte
	var ranks rankCounter
	begun := false
	for r.cursor.Open(r.keyed.rows.At(c.label), span); r.cursor.Next(); {
		page, mayPause := r.cursor.Page, begun
		for _, slot := range r.cursor.Slots {
			entry = page.Key(entry[:0], slot)
			if !begun || !bytes.HasPrefix(entry, key) {
				next := entry[:columnar.KeyLen(entry, r.keyKinds)]
				if c.emitted(page.Partition(slot), next) {
					continue
				}
				if mayPause && r.state.view.EpochFull() {
					return r.pause(c, next)
				}
				key = append(key[:0], next...)
				ranks.rows = 0
				begun = true
				mayPause = false
			}
			for range page.Words()[slot] {
				rank := ranks.next(r.keyed.tiedOrder(entry[len(key):]))
				if rank > int64(r.limit) {
					break
				}
				if err := r.keyed.codec.get(page, slot, r.out); err != nil {
					return err
				}
				r.out.Times[r.out.Len()-1], r.ranks = c.at, append(r.ranks, rank)
				if err := r.emitIfFull(c.fn); err != nil {
					return err
				}
			}
		}
	}
	return r.cursor.Err()
}

// readProgress returns the keys at which a window's state partitions continue, or nil.
func (r *Ranked) readProgress(label int64) (map[int32][]byte, error) {
	table := r.progress.Lookup(label)
	if table == nil {
		return nil, nil
	}
	resume := map[int32][]byte{}
	return resume, r.state.readEach(table, func(partition int32, slot statestore.Slot) { resume[partition] = slices.Clone(table.Blob(slot, 0)) })
}

// pause records that all keys below next have been emitted, and returns operators.ErrUnfinished.
func (r *Ranked) pause(c *closing, next []byte) error {
	table := r.progress.At(c.label)
	slots, err := r.state.emptyKeys().Upsert(table)
	for i := 0; i < len(slots) && err == nil; i++ {
		if !c.emitted(table.Partition(slots[i]), next) {
			err = table.SetBlob(slots[i], 0, next)
		}
	}
	if err != nil {
		return err
	}
	return operators.ErrUnfinished
}

func (r *Ranked) emitIfFull(fn func(b *columnar.Batch, ranks []int64) error) error {
	if len(r.ranks) < r.batchRows && r.out.bytes() <= paneBytes {
		return nil
	}
	return r.emit(fn)
}

func (r *Ranked) emit(fn func(b *columnar.Batch, ranks []int64) error) error {
	out := r.out
	if out.Len() == 0 {
		return nil
	}
	r.rows = statekey.Iota(r.rows[:0], out.Len())
	r.batch = columnar.Batch{Schema: r.state.schema, Cols: out.Arrays(r.batch.Cols), Rows: out.Len(), EventTime: out.Times,
		Pos: out.positions(&r.pos, r.rows, r.state.origins), Traces: out.Traces.OrNil()}
	err := fn(&r.batch, r.ranks)
	out.reset()
	r.rows, r.ranks = r.rows[:0], r.ranks[:0]
	return err
}
