package txn

import (
	"context"
	"sync"
)

// guards orders version 1 markers after the data of their transaction.
//
// In version 1, consecutive transactions share an epoch, so a batch verified before the
// marker but appended after it would open a hanging transaction. An append therefore
// enters the guard before verification, and a marker waits until the guard is free. Later
// appends fail verification. Version 2 needs no guard: its markers bump the epoch.
type guards struct {
	mu   sync.Mutex
	held map[guardKey]*guard
}

type guardKey struct {
	producerID int64
	TopicPartition
}

type guard struct {
	n    int
	free chan struct{} // closed when n gets back to 0
}

func newGuards() *guards { return &guards{held: map[guardKey]*guard{}} }

// enter holds markers back until leave.
func (g *guards) enter(k guardKey) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.held[k]
	if h == nil {
		h = &guard{free: make(chan struct{})}
		g.held[k] = h
	}
	h.n++
}

func (g *guards) leave(k guardKey) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.held[k]
	if h.n--; h.n == 0 {
		close(h.free)
		delete(g.held, k)
	}
}

// wait blocks until every append has left the guard.
func (g *guards) wait(ctx context.Context, k guardKey) error {
	g.mu.Lock()
	h := g.held[k]
	g.mu.Unlock()
	if h == nil {
		return nil
	}
	select {
	case <-h.free:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
