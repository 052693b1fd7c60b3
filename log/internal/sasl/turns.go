package sasl

import (
	"context"
	"errors"
	"sync"
)

// turns limits concurrent key derivations and is fair across client addresses.
//
// A derivation takes 10 ms of CPU, so with a single queue one unauthenticated host could
// starve all others. Each address therefore has its own queue, and the queues are served
// round-robin: a flooding host delays only itself.
//
//  1. A slot is free only while no client waits.
//  2. An address with waiters has a queue and appears once in order.
//  3. At most maxWaiting clients wait per address. Disconnected clients look like waiting
//     ones and would otherwise hold connections until their turn.
type turns struct {
	mu     sync.Mutex
	free   int
	queues map[string][]chan struct{} // by address; closing a channel grants a slot
	order  []string                   // addresses with waiters, next first
}

// maxWaiting is a few seconds of work for one CPU: enough for a fleet that reconnects from
// one address, and within client timeouts.
const maxWaiting = 256

// ErrBusy means that the address has too many waiting clients. It is retriable.
var ErrBusy = errors.New("too many concurrent PLAIN authentications from this address; retry or use SCRAM")

func newTurns(n int) *turns { return &turns{free: n, queues: map[string][]chan struct{}{}} }

// take waits for a slot or until ctx is done. On success the caller must release it.
func (t *turns) take(ctx context.Context, address string) error {
	t.mu.Lock()
	if t.free > 0 {
		t.free--
		t.mu.Unlock()
		return nil
	}
	if len(t.queues[address]) >= maxWaiting {
		t.mu.Unlock()
		return ErrBusy
	}
	turn := make(chan struct{})
	if t.queues[address] == nil {
		t.order = append(t.order, address)
	}
	t.queues[address] = append(t.queues[address], turn)
	t.mu.Unlock()
	select {
	case <-turn:
		return nil
	case <-ctx.Done():
		t.leave(address, turn)
		return context.Cause(ctx)
	}
}

// give passes a slot to the next address.
func (t *turns) give() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pass()
}

// releaseLocked is release with mu held.
func (t *turns) pass() {
	if len(t.order) == 0 {
		t.free++
		return
	}
	address := t.order[0]
	queue := t.queues[address]
	t.order = t.order[1:]
	if len(queue) > 1 {
		t.queues[address] = queue[1:]
		t.order = append(t.order, address)
	} else {
		delete(t.queues, address)
	}
	close(queue[0])
}

// leave stops waiting, and releases the slot if it was granted meanwhile.
func (t *turns) leave(address string, turn chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, other := range t.queues[address] {
		if other == turn {
			t.remove(address, i)
			return
		}
	}
	t.pass()
}

// remove deletes a waiter from an address's queue. The caller holds mu.
func (t *turns) remove(address string, i int) {
	queue := append(t.queues[address][:i], t.queues[address][i+1:]...)
	if len(queue) > 0 {
		t.queues[address] = queue
		return
	}
	delete(t.queues, address)
	for i, other := range t.order {
		if other == address {
			t.order = append(t.order[:i], t.order[i+1:]...)
			return
		}
	}
}
