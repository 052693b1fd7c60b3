// Package mailbox hands items to a goroutine that works in batches: what arrives while it
// is busy forms its next batch.
package mailbox

import "sync"

// Mailbox is a queue with any number of senders and one receiver. Put never blocks, so
// the senders must bound what they put, for example to one item per partition.
type Mailbox[T any] struct {
	ready chan struct{}

	mu    sync.Mutex
	items []T
	taken []T
}

// New returns an empty Mailbox.
func New[T any]() *Mailbox[T] { return &Mailbox[T]{ready: make(chan struct{}, 1)} }

// Put adds an item.
func (m *Mailbox[T]) Put(item T) {
	m.mu.Lock()
	m.items = append(m.items, item)
	m.mu.Unlock()
	Notify(m.ready)
}

// Ready returns a channel that receives after a Put. An earlier Take may have the item already.
func (m *Mailbox[T]) Ready() <-chan struct{} { return m.ready }

// Take removes and returns all items, oldest first. The slice is valid until the next Take.
func (m *Mailbox[T]) Take() []T {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.taken)
	m.items, m.taken = m.taken[:0], m.items
	return m.taken
}

// Wait is Take once there is an item. It returns nil if done is closed first.
func (m *Mailbox[T]) Wait(done <-chan struct{}) []T {
	for {
		select {
		case <-m.ready:
		case <-done:
			return nil
		}
		if items := m.Take(); len(items) > 0 {
			return items
		}
	}
}

// Notify wakes the goroutine that receives from ch, which has capacity 1. It never blocks.
func Notify(ch chan<- struct{}) { Offer(ch, struct{}{}) }

// Offer sends v unless the channel is full.
func Offer[T any](ch chan<- T, v T) {
	select {
	case ch <- v:
	default:
	}
}
