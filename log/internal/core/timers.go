package core

import (
	"cmp"
	"container/heap"
	"time"
)

// Timers holds a core's deadlines, at most one per key. It uses a heap, because scanning a
// large group at every step would cost more than the requests. Equal deadlines fire in the
// order they were set, which keeps cores deterministic. The zero value is ready to use; it
// is not safe for concurrent use.
type Timers[K comparable] struct {
	heap timerHeap[K]
	byID map[K]*timer[K]
	seq  uint64
}

type timer[K comparable] struct {
	at    time.Duration
	seq   uint64
	key   K
	index int
}

// Set sets or replaces key's deadline, on the clock of core.Core.Step.
func (t *Timers[K]) Set(key K, at time.Duration) {
	t.seq++
	if e := t.byID[key]; e != nil {
		e.at, e.seq = at, t.seq
		heap.Fix(&t.heap, e.index)
		return
	}
	if t.byID == nil {
		t.byID = map[K]*timer[K]{}
	}
	e := &timer[K]{at: at, seq: t.seq, key: key}
	t.byID[key] = e
	heap.Push(&t.heap, e)
}

// Clear removes key's deadline, if there is one.
func (t *Timers[K]) Clear(key K) {
	if e := t.byID[key]; e != nil {
		delete(t.byID, key)
		heap.Remove(&t.heap, e.index)
	}
}

// Has reports whether key has a deadline.
func (t *Timers[K]) Has(key K) bool { return t.byID[key] != nil }

// Due removes and returns the key with the earliest deadline, if that has been reached.
func (t *Timers[K]) Due(now time.Duration) (key K, ok bool) {
	if len(t.heap) == 0 || t.heap[0].at > now {
		return key, false
	}
	e := heap.Pop(&t.heap).(*timer[K])
	delete(t.byID, e.key)
	return e.key, true
}

// Next returns the earliest deadline, or 0 if there is none, for core.Duties.WakeAt.
func (t *Timers[K]) Next() time.Duration {
	if len(t.heap) == 0 {
		return 0
	}
	return max(t.heap[0].at, 1)
}

// timerHeap implements heap.Interface, soonest first.
type timerHeap[K comparable] []*timer[K]

func (h timerHeap[K]) Len() int { return len(h) }

func (h timerHeap[K]) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].at, h[j].at), cmp.Compare(h[i].seq, h[j].seq)) < 0
}

func (h timerHeap[K]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

// Push adds x, a *timer[K].
func (h *timerHeap[K]) Push(x any) {
	e := x.(*timer[K])
	e.index = len(*h)
	*h = append(*h, e)
}

// Pop removes the last entry.
func (h *timerHeap[K]) Pop() any {
	old := *h
	e := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	return e
}
