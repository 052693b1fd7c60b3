package server

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"
)

// Memory is a budget of bytes that all connections share. It may be used concurrently.
//
// The simple way is a semaphore: a request reserves its announced size, and who finds
// too little left waits in a queue. But a request takes as long to arrive, and an answer
// as long to leave, as the client's line allows. Two clients that announce 100 MiB and
// send them slowly then stop everybody. So a large request reserves memory as its bytes
// arrive, and a slow line gives way to those who wait.
//
// Invariants:
//
//  1. The sum of all reservations never exceeds capacity.
//  2. The requests that are arriving can always be finished one after the other, each
//     with what is free and what those before it have returned (the banker's algorithm).
//     So they never wait for each other in a circle, and none has to be dropped for it.
//  3. Whoever holds another reservation returns it without waiting for this memory. It
//     may shrink; it does not grow.
//  4. Each client has an equal share. Who wants more than that waits for all who do not, so
//     a client with many connections keeps nobody else waiting.
//  5. While somebody waits, transfers that at their pace take longer than patience are
//     cut, one after the other; than watchTime, if their client has more than its share and
//     the one that waits has not. So nobody waits for long for somebody's slow line.
//  6. Requests and answers of up to ownBytes do not depend on any of this: see there.
type Memory struct {
	capacity int64
	timeout  time.Duration

	mu        sync.Mutex
	free      int64
	waiting   []*waiter // in order of arrival
	transfers []*transfer
	shares    map[client]int64 // what each client's transfers hold
	remaining int64            // what all transfers still have to reserve
	evicting  bool             // cutSlow will run
}

// waiter is a goroutine that waits for memory.
type waiter struct {
	want     int64
	transfer *transfer     // for which it is; nil for a reservation of its own
	ready    chan struct{} // closed when the bytes are reserved
}

// Reservation is a part of a memory's bytes. It belongs to one goroutine at a time. The
// zero value is one of nothing.
type Reservation struct {
	from *Memory
	size int64
}

// client is whose connections have one share: the programs of a user on a machine that
// call themselves the same.
type client struct{ principal, host, id string }

// transfer is a request that arrives or an answer that leaves over a client's line.
type transfer struct {
	client  client
	memory  *Memory
	evict   func() // ends the connection; it does not wait
	partial bool   // memory is reserved for it as bytes arrive

	// Guarded by memory.mu.
	at        int // in memory.transfers
	size      int64
	moved     int64 // of size
	held      int64 // reserved
	remaining int64 // still to be reserved
	began     time.Time
	paused    time.Time // since when it waits for memory; zero while it does not
	evicted   bool      // it was cut
}

const (
	// privateBytes is what each connection has for itself beside the shared memories, for
	// one request and for one answer at a time. A heartbeat, a commit or a small append
	// that finds no room in them waits for the connection's own earlier requests alone.
	privateBytes = 8 << 10

	// gracePeriod is how long a transfer is watched before its pace counts.
	gracePeriod = time.Second
	// evictInterval is the time from one cut to the next, in which what the first has freed
	// is returned.
	evictInterval = 10 * time.Millisecond
)

func newMemory(capacity int64, timeout time.Duration) *Memory {
	return &Memory{capacity: capacity, free: capacity, timeout: timeout, shares: map[client]int64{}}
}

// reserve reserves size bytes, waiting for them if need be. It fails if ctx ends first
// or if size is beyond the whole budget.
func (m *Memory) reserve(ctx context.Context, size int64) (Reservation, error) {
	if size > m.capacity {
		return Reservation{}, fmt.Errorf("%d bytes are beyond the whole budget of %d", size, m.capacity)
	}
	if err := m.wait(ctx, &waiter{want: size}); err != nil {
		return Reservation{}, err
	}
	return Reservation{m, size}, nil
}

// TryReserve reserves size bytes if, beyond them, spare are free and nobody waits.
func (m *Memory) TryReserve(size, spare int64) (Reservation, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if size+spare > m.free || len(m.waiting) > 0 {
		return Reservation{}, false
	}
	m.free -= size
	return Reservation{m, size}, true
}

// ReserveUpTo reserves size bytes, less if less is free, and waits only if hardly
// anything is: then for smallReservation.
func (m *Memory) ReserveUpTo(ctx context.Context, size int64) (Reservation, error) {
	for s := size; s > smallReservation; s /= 2 {
		if r, ok := m.TryReserve(s, 0); ok {
			return r, nil
		}
	}
	return m.reserve(ctx, min(size, smallReservation))
}

const smallReservation = 256 << 10

// wait returns when w has its bytes or ctx ends.
func (m *Memory) wait(ctx context.Context, w *waiter) error {
	w.ready = make(chan struct{})
	m.mu.Lock()
	m.waiting = append(m.waiting, w)
	m.grant()
	if len(m.waiting) > 0 && !m.evicting {
		m.evicting = true
		time.AfterFunc(evictInterval, m.evictSlow)
	}
	m.mu.Unlock()
	select {
	case <-w.ready:
		return nil
	case <-ctx.Done():
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := slices.Index(m.waiting, w); i >= 0 {
		m.waiting = slices.Delete(m.waiting, i, i+1)
	} else { // it was served meanwhile
		m.free += w.want
		if t := w.transfer; t != nil {
			m.hold(t, -w.want)
		}
	}
	m.grant() // the next in line may fit where this one did not
	return ctx.Err()
}

// grant serves waiters: first the transfer that misses least, which is always safe and
// lets the others follow, then the rest in the order of next. One that does not fit stops
// those behind it; one that would break invariant 2 stops only larger ones. It needs mu.
func (m *Memory) grant() {
	if i := m.nearest(); i >= 0 && m.waiting[i].want <= m.free {
		m.serve(i)
	}
	unsafe := int64(math.MaxInt64)
	for skipped := 0; skipped < maxSkipped; {
		i := m.next(unsafe)
		if i < 0 || m.waiting[i].want > m.free {
			return
		}
		if w := m.waiting[i]; m.safe(w.transfer, w.want) {
			m.serve(i)
		} else {
			unsafe = w.transfer.remaining
			skipped++
		}
	}
}

// maxSkipped bounds the work of one grant.
const maxSkipped = 8

// nearest is the index of the waiter whose transfer misses least of all that have begun,
// or -1 if that does not wait. It needs mu.
func (m *Memory) nearest() int {
	var first *transfer
	for _, t := range m.transfers {
		if t.held > 0 && t.remaining > 0 && !t.evicted && (first == nil || t.remaining < first.remaining) {
			first = t
		}
	}
	return slices.IndexFunc(m.waiting, func(w *waiter) bool { return first != nil && w.transfer == first })
}

// next is the index of the waiter to serve next, or -1. Those that stay within their
// client's share come first, of these the transfer that has begun and misses least, then
// the others in order of arrival. Transfers that miss as much as unsafe are left out. It
// needs mu.
func (m *Memory) next(unsafe int64) int {
	found, foundOver, foundRemaining := -1, false, int64(0)
	for i, w := range m.waiting {
		over, remaining := false, int64(math.MaxInt64)
		if t := w.transfer; t != nil {
			if t.remaining >= unsafe {
				continue
			}
			over = m.shares[t.client]+t.remaining > m.share()
			if t.held > 0 {
				remaining = t.remaining
			}
		}
		if found < 0 || !over && foundOver || over == foundOver && remaining < foundRemaining {
			found, foundOver, foundRemaining = i, over, remaining
		}
	}
	return found
}

// serve gives a waiter what it wants. It needs mu.
func (m *Memory) serve(i int) {
	w := m.waiting[i]
	m.waiting = slices.Delete(m.waiting, i, i+1)
	m.free -= w.want
	if t := w.transfer; t != nil {
		m.hold(t, w.want)
		t.began = t.began.Add(time.Since(t.paused))
		t.paused = time.Time{}
	}
	close(w.ready)
}

// hold notes that more is reserved for a transfer. It needs mu.
func (m *Memory) hold(t *transfer, more int64) {
	t.held, t.remaining, m.remaining = t.held+more, t.remaining-more, m.remaining-more
	m.count(t.client, more)
}

// share is the part of the memory that each client has. It needs mu.
func (m *Memory) share() int64 { return m.capacity / int64(len(m.shares)+1) }

// count notes that a client's transfers hold more. It needs mu.
func (m *Memory) count(c client, more int64) {
	if m.shares[c] += more; m.shares[c] == 0 {
		delete(m.shares, c)
	}
}

// safe tells whether invariant 2 still holds when a transfer gets more bytes. A
// reservation of its own, for which t is nil, changes nothing: it is returned whatever
// happens to the others. It needs mu.
func (m *Memory) safe(t *transfer, more int64) bool {
	if t == nil || t.remaining == more || m.remaining <= m.free-more {
		return true // nothing is missing then, of this one or of all
	}
	type need struct{ held, unpaid int64 }
	needs := make([]need, 0, 64)
	free := m.capacity // less what the unfinished hold: all others return theirs
	for _, o := range m.transfers {
		if o.remaining == 0 || o.evicted {
			continue
		}
		n := need{o.held, o.remaining}
		if o == t {
			n.held, n.unpaid = n.held+more, n.unpaid-more
		}
		needs = append(needs, n)
		free -= n.held
	}
	slices.SortFunc(needs, func(a, b need) int { return int(a.unpaid - b.unpaid) })
	for _, n := range needs {
		if n.unpaid > free {
			return false
		}
		free += n.held
	}
	return true
}

// Size returns the number of bytes reserved.
func (r *Reservation) Size() int64 { return r.size }

// Shrink gives back what is above size.
func (r *Reservation) Shrink(size int64) {
	if r.from == nil || size >= r.size {
		return
	}
	r.from.mu.Lock()
	defer r.from.mu.Unlock()
	r.from.free += r.size - size
	r.size = size
	r.from.grant()
}

// Release gives everything back. It may be called more than once.
func (r *Reservation) Release() { r.Shrink(0) }

// start begins a client's transfer of size bytes, for which held are reserved and unpaid
// are not yet. It must be finished.
func (m *Memory) start(c client, size, held, remaining int64, evict func()) *transfer {
	t := &transfer{client: c, memory: m, evict: evict, size: size, held: held, remaining: remaining, partial: remaining > 0, began: time.Now()}
	m.mu.Lock()
	defer m.mu.Unlock()
	t.at = len(m.transfers)
	m.transfers = append(m.transfers, t)
	m.remaining += t.remaining
	m.count(c, held)
	return t
}

// reserve reserves more bytes for a request that arrives, waiting for them if need be.
func (t *transfer) reserve(ctx context.Context, more int64) error {
	t.memory.mu.Lock()
	t.paused = time.Now()
	t.memory.mu.Unlock()
	return t.memory.wait(ctx, &waiter{want: more, transfer: t})
}

// progress notes how many bytes have been moved.
func (t *transfer) progress(moved int64) {
	t.memory.mu.Lock()
	defer t.memory.mu.Unlock()
	t.moved = moved
}

// finish ends a transfer, whole or not, and returns what is reserved for it.
func (t *transfer) finish() Reservation {
	m := t.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	last := len(m.transfers) - 1
	m.transfers[t.at], m.transfers[last].at = m.transfers[last], t.at
	m.transfers[last] = nil
	m.transfers = m.transfers[:last]
	m.remaining -= t.remaining
	m.count(t.client, -t.held)
	if t.remaining > 0 {
		m.grant() // nobody need leave room for the rest any more
	}
	return Reservation{m, t.held}
}

// evictSlow keeps invariant 5: as long as somebody waits, it cuts now and then the transfer
// that has been slow for longest.
func (m *Memory) evictSlow() {
	m.mu.Lock()
	if m.evicting = len(m.waiting) > 0; !m.evicting {
		m.mu.Unlock()
		return
	}
	now, share := time.Now(), m.share()
	entitled := slices.ContainsFunc(m.waiting, func(w *waiter) bool {
		t := w.transfer
		return t != nil && m.shares[t.client]+t.remaining <= share
	})
	var slow *transfer
	for _, t := range m.transfers {
		greedy := entitled && m.shares[t.client] > share
		if t.held > 0 && !t.evicted && t.slow(now, greedy) && (slow == nil || t.began.Before(slow.began)) {
			slow = t
		}
	}
	if slow != nil {
		slow.evicted = true
	}
	time.AfterFunc(evictInterval, m.evictSlow)
	m.mu.Unlock()
	if slow != nil {
		slow.evict()
	}
}

// slow reports whether a transfer takes too long if it goes on as it has begun. One of a
// greedy client, which has what another one deserves, may not even wait for memory.
func (t *transfer) slow(now time.Time, greedy bool) bool {
	timeout := t.memory.timeout
	if greedy {
		timeout = gracePeriod
	}
	if !t.paused.IsZero() {
		return greedy && now.Sub(t.paused) >= gracePeriod
	}
	took := now.Sub(t.began)
	return took >= gracePeriod && took.Seconds()*float64(t.size) >= timeout.Seconds()*float64(t.moved)
}
