package held

import (
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// Ranked keeps the top rows of each key in each window, by a sort key that the caller supplies.
//
// A row that ranks below the last row of a full key is dropped without copying. A key's live rows
// form a heap with the worst on top. Evicted rows stay until they are more than half of a window,
// which is then compacted in memory and in state.
type Ranked struct {
	state *store
	limit int32 // rows per key
	// order returns the sort key of each selected row.
	order func(b *columnar.Batch) (*columnar.Keys, error)

	windows    []*ranking // ascending
	spare      []*ranking // memory of dropped windows
	spareBytes int
	dirtyBytes int // approximate size of the rows not yet in state
	rows       []int32
	of         []int32 // parallel to rows: the key's index, negative for a new key

	out    *Block // results that Release has not passed on yet
	ranks  []int64
	sorted []place
	batch  columnar.Batch
	pos    columnar.Positions
}

// OpenRanked restores a Ranked from the given state space.
func OpenRanked(v *statestore.View, space uint8, schema *columnar.Schema, key []int, limit int, order func(b *columnar.Batch) (*columnar.Keys, error)) (*Ranked, error) {
	state, err := openStore(v, space, schema, key)
	if err != nil {
		return nil, err
	}
	r := &Ranked{state: state, limit: int32(limit), order: order, out: newBlock(schema)}
	for _, label := range state.tables.Namespaces(nil) {
		b := newBlock(schema)
		if _, err := state.load(label, b, nil); err != nil {
			return nil, err
		}
		w := newRanking(b, label)
		if err := r.fill(w); err != nil {
			return nil, err
		}
		w.saved = w.Len()
		r.windows = append(r.windows, w)
		if err := state.chargeRestored(w.Block, w.overhead()); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// fill ranks the rows of a window's block.
func (r *Ranked) fill(w *ranking) error {
	order, err := r.order(&columnar.Batch{Schema: r.state.schema, Cols: w.Arrays(nil), Rows: w.Len()})
	if err != nil {
		return err
	}
	for i := range int32(w.Len()) {
		w.rank(i, w.find(w.Keys.Hash[i], w.Keys.Key(i)), order.Key(i), r)
	}
	return nil
}

func (r *Ranked) window(label int64) *ranking {
	i, found := slices.BinarySearchFunc(r.windows, label, func(w *ranking, label int64) int { return cmp.Compare(w.label, label) })
	if !found {
		r.windows = slices.Insert(r.windows, i, r.empty(label))
	}
	return r.windows[i]
}

// empty returns a window without rows.
func (r *Ranked) empty(label int64) *ranking {
	if len(r.spare) == 0 {
		return newRanking(newBlock(r.state.schema), label)
	}
	w := r.popSpare()
	w.reset(label)
	return w
}

// maxSpareBytes limits the memory that is kept for new windows, unless a single window has more. A
// batch of a quiet stream opens hundreds of small ones.
const maxSpareBytes = 2 << 20

// retire drops a window from state and keeps its memory.
func (r *Ranked) retire(w *ranking) {
	r.state.tables.Drop(w.label)
	for len(r.spare) > 0 && r.spareBytes+w.charged > maxSpareBytes {
		r.state.release(r.popSpare().Block)
	}
	r.spare, r.spareBytes = append(r.spare, w), r.spareBytes+w.charged
}

func (r *Ranked) popSpare() *ranking {
	last := len(r.spare) - 1
	w := r.spare[last]
	r.spare, r.spareBytes = slices.Delete(r.spare, last, last+1), r.spareBytes-w.charged
	return w
}

// Add offers rows of b to a window; order holds b's sort keys. Call FlushIfFull after each batch.
func (r *Ranked) Add(label int64, b *columnar.Batch, rows []int32, order *columnar.Keys) error {
	if b.Keys == nil {
		return errors.New("a batch without keys")
	}
	w := r.window(label)
	r.rows, r.of = r.rows[:0], r.of[:0]
	w.prefetch(b.Keys.Hash, rows)
	for _, i := range rows {
		k := w.find(b.Keys.Hash[i], b.Keys.Key(i))
		if k < 0 || w.heaps[k].count < r.limit || !w.ranksBelow(k, order.Key(i)) {
			r.rows, r.of = append(r.rows, i), append(r.of, k)
		}
	}
	if len(r.rows) == 0 {
		return nil
	}
	from, size := w.Len(), w.bytes()
	if err := w.add(b, r.rows, r.state.origins); err != nil {
		return err
	}
	for j, i := range r.rows {
		k := r.of[j]
		if k < 0 { // an earlier row of the batch may have added the key
			k = w.find(b.Keys.Hash[i], b.Keys.Key(i))
		}
		w.rank(int32(from+j), k, order.Key(i), r)
	}
	r.dirtyBytes += w.bytes() - size
	return r.state.charge(w.Block, w.overhead())
}

// FlushIfFull flushes if too many rows are unwritten. It may call order, which invalidates
// earlier sort keys.
func (r *Ranked) FlushIfFull() error {
	if r.dirtyBytes <= maxDirtyBytes {
		return nil
	}
	return r.Flush()
}

// Release drops the windows that are due, earliest first. due also returns the event time of a
// window's results. fn gets their rows, ordered by key and rank, with the 1-based ranks; both are
// valid only during the call. A batch can span several windows.
func (r *Ranked) Release(due func(label int64) (at int64, ok bool), fn func(b *columnar.Batch, ranks []int64) error) error {
	for len(r.windows) > 0 {
		w := r.windows[0]
		at, ok := due(w.label)
		if !ok {
			break
		}
		if err := r.collect(w, at, fn); err != nil {
			return err
		}
		r.windows = dropFirst(r.windows, 1)
		r.retire(w)
	}
	return r.emit(fn)
}

// collect adds a window's live rows to the results, and emits each full batch.
func (r *Ranked) collect(w *ranking, at int64, fn func(b *columnar.Batch, ranks []int64) error) error {
	r.sorted, r.rows = w.sortKeys(r.sorted[:0]), r.rows[:0]
	for n, k := range r.sorted {
		places := w.worstFirst(&w.heaps[k.row], r)
		for i, p := range slices.Backward(places) {
			r.rows, r.ranks = append(r.rows, p.row), append(r.ranks, int64(len(places)-i))
		}
		if len(r.ranks) < batchRows && n < len(r.sorted)-1 {
			continue
		}
		from := r.out.Len()
		r.out.takeValues(w.Block, r.rows)
		for i := range r.rows {
			r.out.Times[from+i] = at
		}
		if r.rows = r.rows[:0]; len(r.ranks) >= batchRows || r.out.bytes() > paneBytes {
			if err := r.emit(fn); err != nil {
				return err
			}
		}
	}
	return nil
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

// compactSlack is the number by which evicted rows may exceed live rows before compaction.
const compactSlack = 100

// Flush writes the epoch's remaining rows to state. Call it before every epoch ends.
func (r *Ranked) Flush() error {
	r.dirtyBytes = 0
	for i, w := range r.windows {
		if w.Len() > 2*w.live+compactSlack {
			fresh := r.empty(w.label)
			fresh.take(w.Block, w.appendLive(r.rows[:0], 0))
			if err := r.fill(fresh); err != nil {
				return err
			}
			if err := r.state.charge(fresh.Block, fresh.overhead()); err != nil {
				return err
			}
			r.retire(w)
			r.windows[i], w = fresh, fresh
		}
		r.rows = w.appendLive(r.rows[:0], w.saved)
		if err := r.state.save(w.label, w.Block, r.rows); err != nil {
			return err
		}
		w.saved = w.Len()
	}
	return nil
}
