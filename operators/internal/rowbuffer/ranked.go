package rowbuffer

import (
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Ranked keeps the top rows of each key in each window, by a sort key that the caller supplies.
//
// A row that ranks below the last row of a full key is dropped without copying. A key's live rows
// form a heap with the worst on top. Evicted rows stay until they are more than half of a window,
// which is then compacted in memory and in state.
//
// With Limit.Ties, rows that have lost their place only to a tie break stay alive beside the heap.
//
// Under memory pressure a window spills: it leaves memory, and its batches stay in state until it
// closes. The top rows of all are among the top rows of the parts, so later rows are still ranked in
// memory, a few at a time, and the winners go to keyedRanks.
type Ranked struct {
	state *store
	limit int32 // rows per key
	ties  bool  // see Limit
	// order returns the sort key of each selected row.
	order func(b *columnar.Batch) (*columnar.Keys, error)

	windows    []*ranking // ascending
	spilled    []int64    // ascending labels; of these windows, memory holds only rows that are not in state
	spare      []*ranking // memory of dropped windows
	spareBytes int
	dirtyBytes int // approximate size of the rows not yet in state
	rows       []int32
	of         []int32 // parallel to rows: the key's index, negative for a new key

	keyed    *keyedRanks
	keyKinds []columnar.Kind
	progress *statestore.Tables // see closing
	cursor   statestore.Cursor

	batchRows int    // that constant, except in tests
	out       *Block // results that Release has not passed on yet
	ranks     []int64
	chosen    []rankedRow // results that are not in out yet
	sorted    []place
	batch     columnar.Batch
	pos       columnar.Positions
}

// Limit says which rows of a key a Ranked keeps.
type Limit struct {
	Rows int // the highest rank
	// Ties gives rows with equal sort keys the same rank, as SQL's RANK does. A key can then have any
	// number of rows.
	Ties bool
}

// OpenRanked restores a Ranked from the given state space.
func OpenRanked(v *statestore.View, space uint8, schema *columnar.Schema, key []int, limit Limit, order func(b *columnar.Batch) (*columnar.Keys, error)) (*Ranked, error) {
	state, err := openStore(v, space, schema, key)
	if err != nil {
		return nil, err
	}
	r := &Ranked{state: state, limit: int32(limit.Rows), ties: limit.Ties, order: order, batchRows: batchRows, out: newBlock(schema)}
	for _, c := range key {
		r.keyKinds = append(r.keyKinds, schema.Columns[c].Type.Kind)
	}
	if r.progress, err = state.family(progressSpace, blobLayout); err != nil {
		return nil, err
	}
	if r.keyed, err = openKeyedRanks(state, limit); err != nil {
		return nil, err
	}
	r.spilled = r.keyed.keys.Namespaces(nil)
	for _, label := range state.tables.Namespaces(nil) {
		if err := r.load(label); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// load reads a window's batches into memory, or else counts it as spilled.
func (r *Ranked) load(label int64) error {
	if r.isSpilled(label) || r.state.view.Pressed() {
		r.markSpilled(label)
		return nil
	}
	w := newRanking(newBlock(r.state.schema), label)
	if _, err := r.state.load(label, w.Block, nil); errors.Is(err, errTooLarge) {
		r.state.release(w.Block)
		r.markSpilled(label)
		return nil
	} else if err != nil {
		return err
	}
	if err := r.fill(w); err != nil {
		return err
	}
	w.saved, r.windows = w.Len(), append(r.windows, w)
	return r.state.chargeRestored(w.Block, w.overhead())
}

func (r *Ranked) isSpilled(label int64) bool {
	_, found := slices.BinarySearch(r.spilled, label)
	return found
}

func (r *Ranked) markSpilled(label int64) {
	if i, found := slices.BinarySearch(r.spilled, label); !found {
		r.spilled = slices.Insert(r.spilled, i, label)
	}
}

// orderOf returns the sort keys of a block's rows.
func (r *Ranked) orderOf(b *Block) (*columnar.Keys, error) {
	return r.order(&columnar.Batch{Schema: r.state.schema, Cols: b.Arrays(nil), Rows: b.Len()})
}

// fill ranks the rows of a window's block.
func (r *Ranked) fill(w *ranking) error {
	order, err := r.orderOf(w.Block)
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
	r.recycle(w)
}

// recycle keeps the memory of a window for another.
func (r *Ranked) recycle(w *ranking) {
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

// maxSpillBytes replaces maxDirtyBytes while a window is spilled. Rows take several times as much memory
// in the keyed layout, and the engine must see that grow to end the epoch in time.
const maxSpillBytes = 1 << 20

// FlushIfFull flushes if too many rows are unwritten. It may call order, which invalidates
// earlier sort keys.
func (r *Ranked) FlushIfFull() error {
	if r.dirtyBytes <= maxSpillBytes || r.dirtyBytes <= maxDirtyBytes && len(r.spilled) == 0 {
		return nil
	}
	return r.Flush()
}

// compactSlack is the number by which evicted rows may exceed live rows before compaction.
const compactSlack = 100

// Flush writes the epoch's remaining rows to state. Call it before every epoch ends.
func (r *Ranked) Flush() error {
	pressed, kept := r.state.view.Pressed(), r.windows[:0]
	for _, w := range r.windows {
		var err error
		switch {
		case r.isSpilled(w.label):
			err = r.moveToKeyed(w)
		case pressed:
			err = r.save(w)
			r.markSpilled(w.label)
			r.recycle(w)
		default:
			if w, err = r.compact(w); err == nil {
				kept, err = append(kept, w), r.save(w)
			}
		}
		if err != nil {
			return err
		}
	}
	clear(r.windows[len(kept):])
	r.windows, r.dirtyBytes = kept, 0
	for pressed && len(r.spare) > 0 {
		r.state.release(r.popSpare().Block)
	}
	return nil
}

// compact returns a window without its evicted rows, if they are many.
func (r *Ranked) compact(w *ranking) (*ranking, error) {
	if w.Len() <= 2*w.live+compactSlack {
		return w, nil
	}
	fresh := r.empty(w.label)
	fresh.take(w.Block, w.appendLive(r.rows[:0], 0))
	if err := r.fill(fresh); err != nil {
		return nil, err
	}
	err := r.state.charge(fresh.Block, fresh.overhead())
	r.retire(w)
	return fresh, err
}

// save writes a window's new rows to state, as batches.
func (r *Ranked) save(w *ranking) error {
	r.rows, w.saved = w.appendLive(r.rows[:0], w.saved), w.Len()
	_, err := r.state.save(w.label, w.Block, r.rows)
	return err
}

// moveToKeyed stores the rows that memory holds of a spilled window.
func (r *Ranked) moveToKeyed(w *ranking) error {
	defer r.recycle(w)
	r.rows = w.appendLive(r.rows[:0], 0)
	return r.keyed.add(w.label, w.Block, r.rows, &w.order)
}
