package rowbuffer

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
)

// rankHeap is the live rows of one key as a binary heap, the worst on top. It lies in
// ranking.places, so that a million keys need no million allocations.
type rankHeap struct {
	at, count int32
	threshold uint64 // the prefix of the worst row
}

// place is a row in a heap.
type place struct {
	prefix uint64 // the first 8 bytes of its sort key, which usually decide
	row    int32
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

// ranksBelow reports whether a sort key ranks below the worst row of key k.
func (w *ranking) ranksBelow(k int32, order []byte) bool {
	h := &w.heaps[k]
	if b := orderPrefix(order); b != h.threshold {
		return b > h.threshold
	}
	return bytes.Compare(order, w.order.Key(w.places[h.at].row)) > 0
}

// comparePlaces is negative if a ranks above b.
func (w *ranking) comparePlaces(a, b place, r *Ranked) int {
	if a.prefix != b.prefix {
		return cmp.Compare(a.prefix, b.prefix)
	}
	if c := bytes.Compare(w.order.Key(a.row), w.order.Key(b.row)); c != 0 {
		return c
	}
	return w.compare(r.state.origins, a.row, b.row)
}

// push adds a row to a heap that is below the limit. A heap has room for a power of two; when
// that is used up, it moves to the end of w.places.
func (w *ranking) push(h *rankHeap, p place, r *Ranked) {
	if h.count&(h.count-1) == 0 {
		end, room := len(w.places), int(min(max(1, 2*h.count), r.limit))
		w.places = slices.Grow(w.places, room)[:end+room]
		copy(w.places[end:], w.places[h.at:h.at+h.count])
		h.at = int32(end)
	}
	heap, i := w.places[h.at:], h.count
	for ; i > 0 && w.comparePlaces(heap[(i-1)/2], p, r) < 0; i = (i - 1) / 2 {
		heap[i] = heap[(i-1)/2]
	}
	heap[i] = p
	h.count, h.threshold = h.count+1, heap[0].prefix
}

// replaceWorst offers a row to a full heap, and returns the row that loses its place.
func (w *ranking) replaceWorst(h *rankHeap, p place, r *Ranked) (evicted int32) {
	heap := w.places[h.at : h.at+h.count]
	if w.comparePlaces(p, heap[0], r) >= 0 {
		return p.row
	}
	evicted, i := heap[0].row, 0
	for child := 1; child < len(heap); i, child = child, 2*child+1 {
		if child+1 < len(heap) && w.comparePlaces(heap[child+1], heap[child], r) > 0 {
			child++
		}
		if w.comparePlaces(p, heap[child], r) >= 0 {
			break
		}
		heap[i] = heap[child]
	}
	heap[i] = p
	h.threshold = heap[0].prefix
	return evicted
}

// worstFirst sorts a heap, which leaves it a heap.
func (w *ranking) worstFirst(h *rankHeap, r *Ranked) []place {
	heap := w.places[h.at : h.at+h.count]
	slices.SortFunc(heap, func(a, b place) int { return w.comparePlaces(b, a, r) })
	return heap
}
