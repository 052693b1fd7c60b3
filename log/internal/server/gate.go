package server

import "sync"

// gate is a wait group that can be closed to new entries. The zero value is open.
type gate struct {
	mu     sync.Mutex
	closed bool
	active sync.WaitGroup
}

// enter returns false if the gate is closed. Otherwise the caller must call leave.
func (g *gate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	g.active.Add(1)
	return true
}

func (g *gate) leave() { g.active.Done() }

// closeAndWait closes the gate and waits until it is empty.
func (g *gate) closeAndWait() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.active.Wait()
}
