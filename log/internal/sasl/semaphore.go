package sasl

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// fairSemaphore limits concurrent key derivations and is fair across client addresses.
//
// A derivation takes 10 ms of CPU, so with a single queue one unauthenticated host could
// starve all others. Each address therefore has its own queue, and the queues are served
// round-robin: a flooding host delays only itself.
//
//  1. A slot is free only while no client waits.
//  2. An address with waiters has a queue and appears once in order.
//  3. At most maxWaiting clients wait per address. Disconnected clients look like waiting
//     ones and would otherwise hold connections until their turn.
type fairSemaphore struct {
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

func newFairSemaphore(n int) *fairSemaphore {
	return &fairSemaphore{free: n, queues: map[string][]chan struct{}{}}
}

// acquire waits for a slot or until ctx is done. On success the caller must release it.
func (s *fairSemaphore) acquire(ctx context.Context, address string) error {
	s.mu.Lock()
	if s.free > 0 {
		s.free--
		s.mu.Unlock()
		return nil
	}
	if len(s.queues[address]) >= maxWaiting {
		s.mu.Unlock()
		return ErrBusy
	}
	granted := make(chan struct{})
	if s.queues[address] == nil {
		s.order = append(s.order, address)
	}
	s.queues[address] = append(s.queues[address], granted)
	s.mu.Unlock()
	select {
	case <-granted:
		return nil
	case <-ctx.Done():
		s.leave(address, granted)
		return context.Cause(ctx)
	}
}

// release passes a slot to the next address.
func (s *fairSemaphore) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseLocked()
}

// releaseLocked is release with mu held.
func (s *fairSemaphore) releaseLocked() {
	if len(s.order) == 0 {
		s.free++
		return
	}
	address := s.order[0]
	queue := s.queues[address]
	s.order = s.order[1:]
	if len(queue) > 1 {
		s.queues[address] = queue[1:]
		s.order = append(s.order, address)
	} else {
		delete(s.queues, address)
	}
	close(queue[0])
}

// leave stops waiting, and releases the slot if it was granted meanwhile.
func (s *fairSemaphore) leave(address string, granted chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.queues[address], granted); i >= 0 {
		s.remove(address, i)
		return
	}
	s.releaseLocked()
}

// remove deletes a waiter from an address's queue. The caller holds mu.
func (s *fairSemaphore) remove(address string, i int) {
	queue := slices.Delete(s.queues[address], i, i+1)
	if len(queue) > 0 {
		s.queues[address] = queue
		return
	}
	delete(s.queues, address)
	s.order = slices.DeleteFunc(s.order, func(other string) bool { return other == address })
}
