package rowbuffer

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
)

// ranking holds the rows of a window.
type ranking struct {
	*Block
	label int64 // names the window

	order   columnar.Keys // by row; only Off and Data
	evicted []bool        // by row
	live    int           // rows not evicted
	saved   int           // number of leading rows already in state

	// Per-key data is stored compactly, because the rows far exceed the CPU caches.
	keys   columnar.Keys // by key; without Partition
	heads  []int32       // hash buckets: the newest key + 1
	next   []int32       // by key: the previous key in its bucket + 1
	heaps  []rankHeap    // by key
	places []place       // the memory of all heaps

	// With ties, each key has a chain of the rows outside its heap that tie with the worst in it.
	firstTied []int32 // by key: a row + 1
	nextTied  []int32 // by row: a row + 1

	unemitted []place // the keys, in order, that remain once the window has begun to close

	prefetched uint64 // keeps the loads of prefetch from being optimized away
}

// rankingBytes is about the size of an empty window's structs.
const rankingBytes = 1 << 10

// overhead returns the memory used by the window's ranking structures.
func (w *ranking) overhead() int {
	return 4*(cap(w.order.Off)+cap(w.keys.Off)+cap(w.heads)+cap(w.next)+cap(w.firstTied)+cap(w.nextTied)) + 8*cap(w.keys.Hash) + 16*(cap(w.heaps)+cap(w.places)) +
		cap(w.order.Data) + cap(w.evicted) + cap(w.keys.Data) + rankingBytes
}

func newRanking(b *Block, label int64) *ranking {
	return &ranking{Block: b, label: label, order: columnar.Keys{Off: []int32{0}}, keys: columnar.Keys{Off: []int32{0}}}
}

// reset empties the window and keeps its memory.
func (w *ranking) reset(label int64) {
	w.Block.reset()
	w.label = label
	w.live = 0
	w.saved = 0
	w.unemitted = nil
	w.order.Off = w.order.Off[:1]
	w.order.Data = w.order.Data[:0]
	w.evicted = w.evicted[:0]
	w.keys.Off = w.keys.Off[:1]
	w.keys.Data = w.keys.Data[:0]
	w.keys.Hash = w.keys.Hash[:0]
	clear(w.heads)
	w.next = w.next[:0]
	w.heaps = w.heaps[:0]
	w.places = w.places[:0]
	w.firstTied, w.nextTied = w.firstTied[:0], w.nextTied[:0]
}

// manyKeys is the number of keys from which prefetch pays off.
const manyKeys = 1 << 12

// prefetch loads what a lookup of the rows will read. No branch depends on a load here, so the CPU
// waits for many at once.
func (w *ranking) prefetch(hashes []uint64, rows []int32) {
	if len(w.heaps) < manyKeys {
		return
	}
	var sum uint64
	for _, i := range rows {
		k := max(w.heads[hashes[i]&uint64(len(w.heads)-1)], 1) - 1
		sum += w.keys.Hash[k] + uint64(w.next[k]) + uint64(w.keys.Off[k]) + w.heaps[k].threshold
	}
	for _, i := range rows {
		k := max(w.heads[hashes[i]&uint64(len(w.heads)-1)], 1) - 1
		sum += uint64(w.keys.Data[w.keys.Off[k]]) + w.places[w.heaps[k].at].prefix
	}
	w.prefetched = sum
}

// find returns the index of a key, or -1.
func (w *ranking) find(hash uint64, key []byte) int32 {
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

// partitionOf returns the state partition of key k.
func (w *ranking) partitionOf(k int32) int32 { return w.Keys.Partition[w.places[w.heaps[k].at].row] }

// rank adds a row to its key, which is new if k is negative.
func (w *ranking) rank(row, k int32, order []byte, r *Ranked) {
	w.order.Data = append(w.order.Data, order...)
	w.order.Off = append(w.order.Off, int32(len(w.order.Data)))
	w.evicted = append(w.evicted, false)
	if k < 0 {
		k = w.addKey(row)
	}
	if r.ties {
		w.nextTied = append(w.nextTied, 0)
		if int(k) == len(w.firstTied) {
			w.firstTied = append(w.firstTied, 0)
		}
	}
	h, p := &w.heaps[k], place{orderPrefix(order), row}
	switch {
	case h.count < r.limit:
		w.push(h, p, r)
		w.live++
	case r.ties:
		w.offerTied(k, p, r)
	default:
		w.evicted[w.replaceWorst(h, p, r)] = true
	}
}

// offerTied offers a row to the full heap of key k, and keeps those that tie with the worst.
func (w *ranking) offerTied(k int32, p place, r *Ranked) {
	h := &w.heaps[k]
	loser := w.replaceWorst(h, p, r)
	if !w.ranksBelow(k, w.order.Key(loser)) {
		w.nextTied[loser], w.firstTied[k] = w.firstTied[k], loser+1
		w.live++
		return
	}
	w.evicted[loser] = true
	if loser == p.row {
		return
	}
	for row := w.firstTied[k]; row > 0; row = w.nextTied[row-1] { // they tied with the loser
		w.evicted[row-1] = true
		w.live--
	}
	w.firstTied[k] = 0
}

// addKey adds the key of a row and returns its index.
func (w *ranking) addKey(row int32) int32 {
	w.heaps, w.next = append(w.heaps, rankHeap{}), append(w.next, 0)
	w.keys.Hash, w.keys.Data = append(w.keys.Hash, w.Keys.Hash[row]), append(w.keys.Data, w.Keys.Key(row)...)
	w.keys.Off = append(w.keys.Off, int32(len(w.keys.Data)))
	first := len(w.heaps) - 1
	if len(w.heaps) > len(w.heads) {
		w.heads, first = make([]int32, max(64, 2*len(w.heads))), 0
	}
	for k := first; k < len(w.heaps); k++ {
		head := &w.heads[w.keys.Hash[k]&uint64(len(w.heads)-1)]
		w.next[k], *head = *head, int32(k)+1
	}
	return int32(len(w.heaps) - 1)
}

// sortKeys appends the indexes of the window's keys, in order. The prefix of each skips the bytes
// that all share, so that the sort seldom reads a key.
func (w *ranking) sortKeys(dst []place) []place {
	if len(w.heaps) == 0 {
		return dst
	}
	shared := w.keys.Key(0)
	for k := range int32(len(w.heaps)) {
		for !bytes.HasPrefix(w.keys.Key(k), shared) {
			shared = shared[:len(shared)-1]
		}
	}
	for k := range int32(len(w.heaps)) {
		dst = append(dst, place{orderPrefix(w.keys.Key(k)[len(shared):]), k})
	}
	slices.SortFunc(dst, func(a, b place) int {
		if a.prefix != b.prefix {
			return cmp.Compare(a.prefix, b.prefix)
		}
		return bytes.Compare(w.keys.Key(a.row), w.keys.Key(b.row))
	})
	return dst
}

// appendLive appends the indexes of the live rows, starting at from.
func (w *ranking) appendLive(rows []int32, from int) []int32 {
	for i := from; i < w.Len(); i++ {
		if !w.evicted[i] {
			rows = append(rows, int32(i))
		}
	}
	return rows
}
