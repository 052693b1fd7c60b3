package held

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Ranked keeps the top rows of each key in each window, by a sort key that the caller supplies.
//
// A row that ranks below the last row of a full key is dropped without copying. A key's live rows
// form a linked list from worst to best, so insertion usually takes a few steps. Evicted rows stay
// until they are more than half of a window, which is then compacted in memory and in state.
type Ranked struct {
	state *store
	limit int32 // rows per key
	// order returns the sort key of each selected row.
	order func(b *columnar.Batch) (*columnar.Keys, error)

	windows    []*Ranking // ascending
	spare      *Ranking   // memory of the last window that was dropped; nil if there is none
	dirtyBytes int        // approximate size of the rows not yet in state
	rows       []int32
	of         []int32 // parallel to rows: the key's index, negative for a new key
}

// Ranking holds the rows of a window.
type Ranking struct {
	*Block
	Label int64 // names the window

	order    columnar.Keys // by row; only Off and Data
	prefixes []uint64      // by row: the sort key's first 8 bytes, which usually decide
	better   []int32       // by row: the next better row of its key, or -1
	evicted  []bool        // by row
	live     int           // rows not evicted
	saved    int           // number of leading rows already in state

	// Per-key data is stored compactly, because the rows far exceed the CPU caches.
	keys      columnar.Keys // by key; without Partition
	heads     []int32       // hash buckets: the newest key + 1
	next      []int32       // by key: the previous key in its bucket + 1
	last      []int32       // by key: its worst row
	threshold []uint64      // by key: the prefix of its worst row
	count     []int32       // by key: its rows
}

// OpenRanked restores a Ranked from the given state space.
func OpenRanked(v *statestore.View, space uint8, schema *columnar.Schema, key []int, limit int, order func(b *columnar.Batch) (*columnar.Keys, error)) (*Ranked, error) {
	state, err := openStore(v, space, schema, key)
	if err != nil {
		return nil, err
	}
	r := &Ranked{state: state, limit: int32(limit), order: order}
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

// overhead returns the memory used by the window's ranking structures.
func (w *Ranking) overhead() int {
	return 4*(cap(w.order.Off)+cap(w.better)+cap(w.keys.Off)+cap(w.heads)+cap(w.next)+cap(w.last)+cap(w.count)) +
		8*(cap(w.keys.Hash)+cap(w.threshold)+cap(w.prefixes)) + cap(w.order.Data) + cap(w.evicted) + cap(w.keys.Data)
}

func newRanking(b *Block, label int64) *Ranking {
	return &Ranking{Block: b, Label: label, order: columnar.Keys{Off: []int32{0}}, keys: columnar.Keys{Off: []int32{0}}}
}

// reset empties the window and keeps its memory.
func (w *Ranking) reset(label int64) {
	w.Block.reset()
	w.Label, w.live, w.saved = label, 0, 0
	w.order.Off, w.order.Data, w.prefixes, w.better, w.evicted = w.order.Off[:1], w.order.Data[:0], w.prefixes[:0], w.better[:0], w.evicted[:0]
	w.keys.Off, w.keys.Data, w.keys.Hash = w.keys.Off[:1], w.keys.Data[:0], w.keys.Hash[:0]
	clear(w.heads)
	w.next, w.last, w.threshold, w.count = w.next[:0], w.last[:0], w.threshold[:0], w.count[:0]
}

// fill ranks the rows of a window's block.
func (r *Ranked) fill(w *Ranking) error {
	order, err := r.order(&columnar.Batch{Schema: r.state.schema, Cols: w.Arrays(nil), Rows: w.Len()})
	if err != nil {
		return err
	}
	for i := range int32(w.Len()) {
		w.rank(i, w.find(w.Keys.Hash[i], w.Keys.Key(i)), order.Key(i), r)
	}
	return nil
}

func (r *Ranked) window(label int64) *Ranking {
	i, found := slices.BinarySearchFunc(r.windows, label, func(w *Ranking, label int64) int { return cmp.Compare(w.Label, label) })
	if !found {
		r.windows = slices.Insert(r.windows, i, r.empty(label))
	}
	return r.windows[i]
}

// empty returns a window without rows.
func (r *Ranked) empty(label int64) *Ranking {
	w := r.spare
	if r.spare = nil; w == nil {
		return newRanking(newBlock(r.state.schema), label)
	}
	w.reset(label)
	return w
}

// Add offers rows of b to a window; order holds b's sort keys. Call FlushIfFull after each batch.
func (r *Ranked) Add(label int64, b *columnar.Batch, rows []int32, order *columnar.Keys) error {
	if b.Keys == nil {
		return errors.New("a batch without keys")
	}
	w := r.window(label)
	r.rows, r.of = r.rows[:0], r.of[:0]
	for _, i := range rows {
		k := w.find(b.Keys.Hash[i], b.Keys.Key(i))
		if k < 0 || w.count[k] < r.limit || !w.ranksBelow(k, order.Key(i)) {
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

// find returns the index of a key, or -1.
func (w *Ranking) find(hash uint64, key []byte) int32 {
	if len(w.heads) == 0 {
		return -1
	}
	for k := w.heads[hash&uint64(len(w.heads)-1)]; k > 0; k = w.next[k-1] {
		if w.keys.Hash[k-1] == hash && bytes.Equal(w.keys.Key(k-1), key) {
			return k - 1
		}
	}
	return -1
}

// ranksBelow reports whether a sort key ranks below the worst row of key k.
func (w *Ranking) ranksBelow(k int32, order []byte) bool {
	if b := orderPrefix(order); b != w.threshold[k] {
		return b > w.threshold[k]
	}
	return bytes.Compare(order, w.order.Key(w.last[k])) > 0
}

// orderPrefix returns the first eight bytes as a number that compares as they do.
func orderPrefix(order []byte) uint64 {
	if len(order) >= 8 {
		return binary.BigEndian.Uint64(order)
	}
	var padded [8]byte
	copy(padded[:], order)
	return binary.BigEndian.Uint64(padded[:])
}

// rank puts a row into the list of its key, which is new if k is negative.
func (w *Ranking) rank(row, k int32, order []byte, r *Ranked) {
	w.order.Data = append(w.order.Data, order...)
	w.order.Off = append(w.order.Off, int32(len(w.order.Data)))
	w.prefixes, w.better, w.evicted = append(w.prefixes, orderPrefix(order)), append(w.better, -1), append(w.evicted, false)
	w.live++
	if k < 0 {
		w.addKey(row)
		return
	}
	worse, better := int32(-1), w.last[k]
	for better >= 0 && w.before(row, better, r) {
		worse, better = better, w.better[better]
	}
	if w.better[row] = better; worse < 0 {
		w.last[k] = row
	} else {
		w.better[worse] = row
	}
	if w.count[k]++; w.count[k] > r.limit {
		last := w.last[k]
		w.evicted[last], w.last[k] = true, w.better[last]
		w.count[k]--
		w.live--
	}
	w.threshold[k] = w.prefixes[w.last[k]]
}

// before reports whether row i ranks above row j.
func (w *Ranking) before(i, j int32, r *Ranked) bool {
	if w.prefixes[i] != w.prefixes[j] {
		return w.prefixes[i] < w.prefixes[j]
	}
	if c := bytes.Compare(w.order.Key(i), w.order.Key(j)); c != 0 {
		return c < 0
	}
	return w.compare(r.state.origins, i, j) < 0
}

func (w *Ranking) addKey(row int32) {
	w.last, w.threshold, w.count, w.next = append(w.last, row), append(w.threshold, w.prefixes[row]), append(w.count, 1), append(w.next, 0)
	w.keys.Hash, w.keys.Data = append(w.keys.Hash, w.Keys.Hash[row]), append(w.keys.Data, w.Keys.Key(row)...)
	w.keys.Off = append(w.keys.Off, int32(len(w.keys.Data)))
	first := len(w.last) - 1
	if len(w.last) > len(w.heads) {
		w.heads, first = make([]int32, max(64, 2*len(w.heads))), 0
	}
	for k := first; k < len(w.last); k++ {
		head := &w.heads[w.keys.Hash[k]&uint64(len(w.heads)-1)]
		w.next[k], *head = *head, int32(k)+1
	}
}

// First returns the first window, nil if there is none.
func (r *Ranked) First() *Ranking {
	if len(r.windows) == 0 {
		return nil
	}
	return r.windows[0]
}

// Drop removes the first window.
func (r *Ranked) Drop() {
	r.state.tables.Drop(r.windows[0].Label)
	if r.spare != nil {
		r.state.release(r.spare.Block)
	}
	r.spare = r.windows[0]
	r.windows = slices.Delete(r.windows, 0, 1)
}

// Each calls fn with the live rows, ordered by key and rank, and their 1-based ranks. fn
// must not retain the slices.
func (w *Ranking) Each(fn func(rows []int32, ranks []int64) error) error {
	keys := make([]int32, len(w.last))
	for k := range keys {
		keys[k] = int32(k)
	}
	slices.SortFunc(keys, func(a, b int32) int { return bytes.Compare(w.keys.Key(a), w.keys.Key(b)) })
	rows, ranks := make([]int32, 0, batchRows), make([]int64, 0, batchRows)
	for _, k := range keys {
		from := len(rows)
		for row := w.last[k]; row >= 0; row = w.better[row] {
			rows, ranks = append(rows, row), append(ranks, int64(w.count[k])-int64(len(ranks)-from))
		}
		slices.Reverse(rows[from:])
		slices.Reverse(ranks[from:])
		if len(rows) >= batchRows {
			if err := fn(rows, ranks); err != nil {
				return err
			}
			rows, ranks = rows[:0], ranks[:0]
		}
	}
	if len(rows) == 0 {
		return nil
	}
	return fn(rows, ranks)
}

// compactSlack is the number by which evicted rows may exceed live rows before compaction.
const compactSlack = 100

// Flush writes the epoch's remaining rows to state. Call it before every epoch ends.
func (r *Ranked) Flush() error {
	r.dirtyBytes = 0
	for i, w := range r.windows {
		if w.Len() > 2*w.live+compactSlack {
			fresh := r.empty(w.Label)
			fresh.take(w.Block, w.appendLive(r.rows[:0], 0))
			if err := r.fill(fresh); err != nil {
				return err
			}
			if err := r.state.charge(fresh.Block, fresh.overhead()); err != nil {
				return err
			}
			r.state.tables.Drop(w.Label)
			r.windows[i], r.spare = fresh, w
			w = fresh
		}
		r.rows = w.appendLive(r.rows[:0], w.saved)
		if err := r.state.save(w.Label, w.Block, r.rows); err != nil {
			return err
		}
		w.saved = w.Len()
	}
	return nil
}

// appendLive appends the indexes of the live rows, starting at from.
func (w *Ranking) appendLive(rows []int32, from int) []int32 {
	for i := from; i < w.Len(); i++ {
		if !w.evicted[i] {
			rows = append(rows, int32(i))
		}
	}
	return rows
}

// Positions sets into to the positions of a window's rows and returns it, or nil if none has one.
func (r *Ranked) Positions(into *columnar.Positions, w *Ranking, rows []int32) *columnar.Positions {
	return w.positions(into, rows, r.state.origins)
}
