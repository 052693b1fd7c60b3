package share

import (
	"container/list"
	"context"
	"math"
	"time"
)

// Never is an offset that no log reaches.
const Never = math.MaxInt64 - 1

// Handle is a session's access to one partition, which it keeps loaded. It is safe for concurrent
// use. Once the partition has ended, its methods return the Store's refusal.
type Handle struct {
	p     *partition
	owner owner

	// Guarded by p.mu.
	check    ticket
	epoch    int32         // the leader epoch of check
	acquired time.Duration // when the session last got records
	closed   bool
}

// Check returns the save that must succeed before Acquire, and whether this call has started it. It
// commits the initial position, and proves that no reset or other leader has replaced the state.
// There is one per Handle and leader epoch.
func (h *Handle) Check() (c Commit, started bool) {
	c = Commit{h.p, math.MaxUint64} // fails if the partition has ended
	_ = h.p.step(func(m *machine) {
		if epoch := h.p.log.LeaderEpoch(); h.check == 0 || epoch != h.epoch {
			h.check = m.sync()
			h.epoch = epoch
			started = true
		}
		c.ticket = h.check
	})
	return c, started
}

// Acquire locks records within a budget, and returns them. If any may be available it calls read,
// which returns the log from the span's start on, as far as it fits the response.
func (h *Handle) Acquire(ctx context.Context, s Settings, b *Budget, read func(Span) (Stretch, error)) (got []Run, err error) {
	p := h.p
	select {
	case p.reading <- struct{}{}:
		defer func() { <-p.reading }()
	case <-ctx.Done():
		return nil, nil
	}
	var span Span
	start, ok := p.log.LogStart(), false
	err = p.step(func(m *machine) {
		m.settings = s
		m.trim(start)
		span, ok = m.wanted(h.owner, b.Records)
	})
	if !ok {
		return nil, err
	}
	stretch, err := read(span)
	if err != nil || stretch.To <= stretch.From || ctx.Err() != nil {
		return nil, err
	}
	err = p.step(func(m *machine) {
		now := p.manager.now()
		if !h.closed {
			if got = m.acquire(h.owner, stretch, b, now); len(got) > 0 {
				h.acquired = now
			}
		}
	})
	return got, err
}

// SelfBlocked reports whether the session's own locks keep records from it, and for how long it has got none.
func (h *Handle) SelfBlocked() (since time.Duration, blocked bool) {
	h.p.mu.Lock()
	defer h.p.mu.Unlock()
	m := &h.p.machine
	return h.p.manager.now() - h.acquired, m.room() == 0 && m.owns(h.owner) || m.triesSuspect(h.owner)
}

// state reports whether the partition still runs, and whether the session has locks in it.
func (h *Handle) state() (running, owns bool) {
	h.p.mu.Lock()
	defer h.p.mu.Unlock()
	return h.p.err == nil, h.p.machine.owns(h.owner)
}

// close releases the session's locks.
func (h *Handle) close() {
	_ = h.p.step(func(m *machine) {
		h.closed = true
		h.p.handles--
		m.release(h.owner)
	})
}

// Waker wakes a fetch. Wake must not block.
type Waker interface{ Wake() }

// Waiter is a fetch's place in the line of a partition. Only the first in line is woken, so
// consumers take turns, and a record costs the same however many wait. The zero value is in no line.
type Waiter struct {
	p     *partition
	place *list.Element
}

// Join enters the line of h's partition, or stays in it. The fetch should try again when it is
// woken, or when the log shows the returned offset, which can be Never.
func (w *Waiter) Join(h *Handle, waker Waker) (offset int64) {
	p := h.p
	if w.p != p {
		w.Leave()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.p == nil {
		w.p, w.place = p, p.line.PushBack(waker)
	}
	if p.err != nil {
		waker.Wake()
	} else if span, ok := p.machine.wanted(h.owner, 1); ok && p.line.Front() == w.place {
		return span.From
	}
	return Never
}

// Leave gives up the place, if there is one.
func (w *Waiter) Leave() {
	p := w.p
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	first := p.line.Front() == w.place
	p.line.Remove(w.place)
	if first {
		p.wakeFirst()
	}
	*w = Waiter{}
}
