package server

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"
)

// Memory is a budget of bytes shared by all connections. It is safe for concurrent use.
//
// A semaphore over announced request sizes is not enough, because clients control how long
// a transfer takes: two that announce 100 MiB and send slowly would block all others. So a
// large request reserves memory as it arrives, and contention evicts slow clients.
//
// Invariants:
//
//  1. The sum of all reservations never exceeds capacity.
//  2. Arriving requests can always finish in some order, each with the free memory plus
//     what its predecessors release (the banker's algorithm). So they never deadlock.
//  3. Every other reservation is released without waiting for this budget. It can shrink
//     but not grow.
//  4. Clients have equal shares. One that wants more waits for all that do not, so opening
//     many connections delays no other client.
//  5. While there are waiters, transfers projected to exceed timeout are evicted one at a
//     time. The limit is gracePeriod if their client is over its share and a waiter is not.
//  6. Requests and responses of up to privateBytes never wait for other connections.
type Memory struct {
	capacity int64
	timeout  time.Duration

	mu        sync.Mutex
	free      int64
	waiting   []*waiter // in order of arrival
	transfers []*transfer
	shares    map[client]int64 // what each client's transfers hold
	remaining int64            // what all transfers still have to reserve
	evicting  bool             // evictSlow is scheduled
}

// waiter is a goroutine that waits for memory.
type waiter struct {
	want     int64
	transfer *transfer     // the transfer to grow; nil for a plain reservation
	ready    chan struct{} // closed when the bytes are reserved
}

// Reservation is a part of a Memory, owned by one goroutine at a time. The zero value is
// empty.
type Reservation struct {
	from *Memory
	size int64
}

// client identifies the connections that count towards one share.
type client struct{ principal, host, id string }

// transfer is a request being read or a response being written.
type transfer struct {
	client  client
	memory  *Memory
	evict   func() // closes the connection without blocking
	partial bool   // memory is reserved for it as bytes arrive

	// Guarded by Memory.mu.
	at        int // in memory.transfers
	size      int64
	moved     int64 // bytes read or written
	held      int64 // reserved
	remaining int64 // still to be reserved
	began     time.Time
	paused    time.Time // start of the current wait for memory, or zero
	evicted   bool
}

const (
	// privateBytes is what a connection may use outside the budgets, for one request and
	// one response at a time. When the budgets are exhausted, a heartbeat, commit or small
	// Produce waits only for the connection's own earlier requests.
	privateBytes = 8 << 10

	// gracePeriod is how long a transfer runs before its speed is judged.
	gracePeriod = time.Second
	// evictInterval lets an evicted transfer release its memory before the next eviction.
	evictInterval = 10 * time.Millisecond
)

func newMemory(capacity int64, timeout time.Duration) *Memory {
	return &Memory{capacity: capacity, free: capacity, timeout: timeout, shares: map[client]int64{}}
}

// reserve waits for size bytes. It fails if ctx ends or size exceeds the capacity.
func (m *Memory) reserve(ctx context.Context, size int64) (Reservation, error) {
	if size > m.capacity {
		return Reservation{}, fmt.Errorf("%d bytes are beyond the whole budget of %d", size, m.capacity)
	}
	if err := m.wait(ctx, &waiter{want: size}); err != nil {
		return Reservation{}, err
	}
	return Reservation{m, size}, nil
}

// TryReserve reserves size bytes if spare bytes stay free and there are no waiters.
func (m *Memory) TryReserve(size, spare int64) (Reservation, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if size+spare > m.free || len(m.waiting) > 0 {
		return Reservation{}, false
	}
	m.free -= size
	return Reservation{m, size}, true
}

// ReserveUpTo reserves size bytes, or fewer if memory is short. It blocks only when even
// smallReservation bytes are unavailable.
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

// grant serves waiters: first the transfer nearest to completion, which is always safe,
// then the rest in the order of next. A waiter that does not fit blocks later ones; one
// that would break invariant 2 blocks only larger ones. The caller holds mu.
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

// nearest returns the waiter index of the started transfer with the fewest remaining bytes,
// or -1 if that transfer is not waiting. The caller holds mu.
func (m *Memory) nearest() int {
	var first *transfer
	for _, t := range m.transfers {
		if t.held > 0 && t.remaining > 0 && !t.evicted && (first == nil || t.remaining < first.remaining) {
			first = t
		}
	}
	return slices.IndexFunc(m.waiting, func(w *waiter) bool { return first != nil && w.transfer == first })
}

// next returns the index of the waiter to serve, or -1. It prefers clients within their
// share, then started transfers by fewest remaining bytes, then order of arrival. It skips
// transfers with unsafe or more bytes remaining. The caller holds mu.
func (m *Memory) next(unsafe int64) int {
	found := -1
	foundOver := false
	foundRemaining := int64(0)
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
			found = i
			foundOver = over
			foundRemaining = remaining
		}
	}
	return found
}

// serve grants waiter i its bytes. The caller holds mu.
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

// hold adds bytes to a transfer's reservation. The caller holds mu.
func (m *Memory) hold(t *transfer, more int64) {
	t.held += more
	t.remaining -= more
	m.remaining -= more
	m.count(t.client, more)
}

// share returns each client's fair share. The caller holds mu.
func (m *Memory) share() int64 { return m.capacity / int64(len(m.shares)+1) }

// count adds bytes to a client's usage. The caller holds mu.
func (m *Memory) count(c client, more int64) {
	if m.shares[c] += more; m.shares[c] == 0 {
		delete(m.shares, c)
	}
}

// safe reports whether invariant 2 holds after t gets more bytes. A plain reservation (nil
// t) is always safe, by invariant 3. The caller holds mu.
func (m *Memory) safe(t *transfer, more int64) bool {
	if t == nil || t.remaining == more || m.remaining <= m.free-more {
		return true // t completes, or all transfers fit
	}
	type need struct{ held, unpaid int64 }
	needs := make([]need, 0, 64)
	free := m.capacity // minus unfinished transfers; everything else will be released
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

// Shrink releases the bytes above size.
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

// Release releases all bytes. It may be called more than once.
func (r *Reservation) Release() { r.Shrink(0) }

// start registers a transfer of size bytes, with held bytes reserved and remaining bytes
// still to reserve. The caller must call finish.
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

// reserve waits for more bytes for an arriving request.
func (t *transfer) reserve(ctx context.Context, more int64) error {
	t.memory.mu.Lock()
	t.paused = time.Now()
	t.memory.mu.Unlock()
	return t.memory.wait(ctx, &waiter{want: more, transfer: t})
}

// progress records the total bytes transferred.
func (t *transfer) progress(moved int64) {
	t.memory.mu.Lock()
	defer t.memory.mu.Unlock()
	t.moved = moved
}

// finish unregisters a transfer, complete or not, and returns its reservation.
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
		m.grant() // its remaining bytes no longer block others
	}
	return Reservation{m, t.held}
}

// evictSlow maintains invariant 5. While there are waiters, it evicts the oldest slow
// transfer every evictInterval.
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

// slow reports whether t will exceed its timeout at its average speed. If its client is
// greedy (holds another's share), time spent waiting for memory counts as well.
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
