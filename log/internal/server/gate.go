package server

import "sync"

// gate is a wait group that can be closed to new entries. The zero value is open.
type gate struct {
	mu     sync.Mutex
	active int
	closed bool
	empty  chan struct{} // created by closeAndWait, closed by the last leave
}

// enter returns false if the gate is closed. Otherwise the caller must call leave.
func (g *gate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	g.active++
	return true
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.active--; g.active == 0 && g.empty != nil {
		close(g.empty)
		g.empty = nil
	}
}

// closeAndWait closes the gate and waits until it is empty. Calls must not overlap.
func (g *gate) closeAndWait() {
	g.mu.Lock()
	g.closed = true
	if g.active == 0 {
		g.mu.Unlock()
		return
	}
	empty := make(chan struct{})
	g.empty = empty
	g.mu.Unlock()
	<-empty
}
