// Package recent keeps a bounded sample of a stream for readers that poll it.
package recent

import (
	"slices"
	"sort"
	"sync"
	"time"
)

// unitBytes is the size up to which an item counts as one against the limits. A larger item counts as several, so that
// one number bounds both items and bytes.
const unitBytes = 512

func units(bytes int) int { return max(1, (bytes+unitBytes-1)/unitBytes) }

// Limit is a token bucket that starts full. It is not safe for concurrent use.
type Limit struct {
	Burst, PerSecond int

	used float64
	at   time.Time
}

// Available returns the number of tokens. It is negative after an overdraft.
func (l *Limit) Available(now time.Time) int {
	if now.After(l.at) {
		l.used, l.at = max(0, l.used-now.Sub(l.at).Seconds()*float64(l.PerSecond)), now
	}
	return int(float64(l.Burst) - l.used)
}

// Take removes n tokens, available or not.
func (l *Limit) Take(n int) { l.used += float64(n) }

// drain is like Take, but forgives any debt beyond one second.
func (l *Limit) drain(n int) {
	l.used = max(l.used, min(l.used+float64(n), float64(l.Burst+l.PerSecond)))
}

// Feed holds the most recent items that its Limit admitted. It is safe for concurrent use.
//
// A queue per reader would multiply the writer's work and need a policy for slow readers. Here
// writers do not know the readers: each reader has a cursor, the number of items offered so far.
//
//  1. Only admitted items are built, so a flood costs a constant amount per Offer.
//  2. Readers see an item after Commit, and never after Abort.
//  3. The committed items, and the pending items of each Writer, take at most Limit.Burst units, plus one item.
//  4. A reader gets each committed item once, or finds it counted as skipped.
type Feed[T any] struct {
	mu        sync.Mutex
	limit     Limit // also charged for skipped items, so a flood keeps it empty
	flood     Limit // admits items while limit is empty
	committed window[T]
}

// Writer adds items to a Feed, and commits or aborts only its own. It is safe for concurrent use.
type Writer[T any] struct {
	feed    *Feed[T]
	pending window[T] // guarded by feed.mu; its indexes begin at 0
}

// window is the tail of a stream, with gaps.
type window[T any] struct {
	entries []entry[T]
	units   int
	end     uint64 // the cursor after the last item offered
}

type entry[T any] struct {
	item  T
	index uint64
	units int
}

// NewFeed returns a feed that admits all items while they stay within the limit l, and otherwise floodRate items a
// second.
func NewFeed[T any](l Limit, floodRate int) *Feed[T] {
	return &Feed[T]{limit: l, flood: Limit{Burst: floodRate, PerSecond: floodRate}}
}

// NewWriter returns a writer without pending items.
func (f *Feed[T]) NewWriter() *Writer[T] { return &Writer[T]{feed: f} }

// Offer adds n items. It builds and keeps only the last items, as many as the limit admits, and counts the others as
// skipped. Items must not change afterwards.
func (wr *Writer[T]) Offer(n int, build func(i int) (item T, bytes int)) {
	f := wr.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	w, now := &wr.pending, time.Now()
	available := max(0, f.limit.Available(now), f.flood.Available(now))
	taken := 0
	had := len(w.entries)
	for i := n - 1; i >= 0 && taken < available; i-- {
		item, bytes := build(i)
		w.entries = append(w.entries, entry[T]{item, w.end + uint64(i), units(bytes)})
		taken += units(bytes)
	}
	slices.Reverse(w.entries[had:])
	overdraft := max(0, taken-available)
	f.limit.drain(taken - overdraft + n - len(w.entries[had:]))
	f.flood.drain(taken - overdraft)
	f.limit.Take(overdraft)
	f.flood.Take(overdraft)
	w.units += taken
	w.end += uint64(n)
	w.trim(f.limit.Burst)
}

// Commit shows the pending items to readers.
func (wr *Writer[T]) Commit() {
	f := wr.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	w := &f.committed
	for _, e := range wr.pending.entries {
		w.entries = append(w.entries, entry[T]{e.item, w.end + e.index, e.units})
	}
	w.units, w.end = w.units+wr.pending.units, w.end+wr.pending.end
	w.trim(f.limit.Burst)
	wr.pending = window[T]{}
}

// Abort drops the pending items and refunds their tokens, since a retry offers them again.
func (wr *Writer[T]) Abort() {
	f := wr.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	f.limit.used = max(0, f.limit.used-float64(wr.pending.units))
	wr.pending = window[T]{}
}

// Read returns the items after a cursor, how many items were skipped, and the next cursor. The first cursor is 0.
func (f *Feed[T]) Read(after uint64) (items []T, skipped int64, next uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w := &f.committed
	fresh := w.entries[sort.Search(len(w.entries), func(i int) bool { return w.entries[i].index >= after }):]
	items = make([]T, len(fresh))
	for i, e := range fresh {
		items[i] = e.item
	}
	return items, int64(w.end-min(after, w.end)) - int64(len(items)), w.end
}

// trim drops the oldest entries that are not needed to fill limit.
func (w *window[T]) trim(limit int) {
	for len(w.entries) > 0 && w.units-w.entries[0].units >= limit {
		w.units -= w.entries[0].units
		w.entries[0] = entry[T]{}
		w.entries = w.entries[1:]
	}
}
