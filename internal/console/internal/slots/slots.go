// Package slots lets a number of queries run at once, and the others wait fairly.
package slots

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// MaxWaiting bounds the queries that wait for a slot.
const MaxWaiting = 32

// ErrFull means that a query has no room to wait.
var ErrFull = errors.New("too many queries are waiting")

// Pool is a number of slots. It is safe for concurrent use.
//
// With one queue, a user's script could keep all others waiting, or out. So each user has a queue:
//
//  1. Users take turns at free slots.
//  2. Beyond MaxWaiting, the user with the longest queue loses its newest query. Those that use Wait do not count.
type Pool struct {
	mu     sync.Mutex
	free   int
	queues []*queue // in the order of their turns; none is empty
}

type owner struct {
	user    string
	bounded bool
}

type queue struct {
	owner
	waiting []chan error // oldest first; each gets nil with a slot, or ErrFull
}

// NewPool returns a pool of n slots.
func NewPool(n int) *Pool { return &Pool{free: n} }

// Acquire waits for a slot. If it returns nil, the caller must call Release.
func (p *Pool) Acquire(ctx context.Context, user string) error {
	return p.await(ctx, owner{user, true})
}

// Wait is Acquire for a caller that itself bounds how many wait. It never returns ErrFull.
func (p *Pool) Wait(ctx context.Context, user string) error {
	return p.await(ctx, owner{user, false})
}

func (p *Pool) await(ctx context.Context, o owner) error {
	turn := make(chan error, 1)
	p.join(o, turn)
	select {
	case err := <-turn:
		return err
	case <-ctx.Done():
	}
	p.mu.Lock()
	p.remove(turn)
	p.mu.Unlock()
	if len(turn) > 0 {
		return <-turn
	}
	return context.Cause(ctx)
}

// Release gives a slot to the user whose turn it is.
func (p *Pool) Release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queues) == 0 {
		p.free++
		return
	}
	next := p.queues[0]
	p.queues = append(p.queues[1:], next)
	next.waiting[0] <- nil
	p.remove(next.waiting[0])
}

// HasWaiting reports whether a query waits for a slot.
func (p *Pool) HasWaiting() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.queues) > 0
}

func (p *Pool) join(o owner, turn chan error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.free > 0 {
		p.free--
		turn <- nil
		return
	}
	i := slices.IndexFunc(p.queues, func(q *queue) bool { return q.owner == o })
	if i < 0 {
		i, p.queues = len(p.queues), append(p.queues, &queue{owner: o})
	}
	p.queues[i].waiting = append(p.queues[i].waiting, turn)
	longest, total := p.queues[i], 0
	for _, q := range p.queues {
		if !q.bounded {
			continue
		}
		total += len(q.waiting)
		if len(q.waiting) > len(longest.waiting) {
			longest = q
		}
	}
	if o.bounded && total > MaxWaiting {
		newest := longest.waiting[len(longest.waiting)-1]
		newest <- ErrFull
		p.remove(newest)
	}
}

// remove takes a query out of its queue, if it is still there. It needs mu.
func (p *Pool) remove(turn chan error) {
	for _, q := range p.queues {
		q.waiting = slices.DeleteFunc(q.waiting, func(other chan error) bool { return other == turn })
	}
	p.queues = slices.DeleteFunc(p.queues, func(q *queue) bool { return len(q.waiting) == 0 })
}
