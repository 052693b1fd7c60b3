package server

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// ListenerStats holds the connection counters of one listener.
type ListenerStats struct {
	Name string
	// Open is how many connections are open now.
	Open int64
	// Accepted counts served connections, Failed those ended by a client or network error.
	Accepted, Failed int64
	// Connections rejected by the total limit, the address's limit and its rate quota.
	TooMany, TooManyOfAddress, OverRate int64
	// Unauthenticated connections: open now, evicted, and rejected by their limit.
	Unauthenticated, Evicted, TooManyUnauthenticated int64
}

// Budget is a snapshot of a Memory's usage.
type Budget struct {
	Name           string
	Used, Capacity int64
	Waiting        int
}

// listenerStats holds the counters behind ListenerStats.
type listenerStats struct {
	open                                atomic.Int64
	accepted, failed                    atomic.Int64
	tooMany, tooManyOfAddress, overRate atomic.Int64
	unauthenticated                     atomic.Int64
	evicted, tooManyUnauthenticated     atomic.Int64
}

// listenerTable holds the counters of all listeners.
type listenerTable struct {
	mu     sync.Mutex
	byName map[string]*listenerStats
}

// get returns a listener's counters, creating them on first use.
func (t *listenerTable) get(name string) *listenerStats {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byName[name] == nil {
		t.byName[name] = &listenerStats{}
	}
	return t.byName[name]
}

// ListenerStats returns the counters of the listeners that had a connection, by name.
func (s *Server) ListenerStats() (all []ListenerStats) {
	s.listeners.mu.Lock()
	defer s.listeners.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(s.listeners.byName)) {
		l := s.listeners.byName[name]
		all = append(all, ListenerStats{
			Name: name, Open: l.open.Load(), Accepted: l.accepted.Load(), Failed: l.failed.Load(),
			TooMany: l.tooMany.Load(), TooManyOfAddress: l.tooManyOfAddress.Load(), OverRate: l.overRate.Load(),
			Unauthenticated: l.unauthenticated.Load(), Evicted: l.evicted.Load(), TooManyUnauthenticated: l.tooManyUnauthenticated.Load(),
		})
	}
	return all
}

// Budgets returns the usage of the request, decode and response budgets, in that order.
func (s *Server) Budgets() []Budget {
	return []Budget{s.requestBudget(), s.DecodeMemory.budget("decode"), s.ResponseMemory.budget("response")}
}

// requestBudget sums the budgets for small and large frames.
func (s *Server) requestBudget() Budget {
	all, small := s.requestMemory.budget("request"), s.smallRequestMemory.budget("")
	all.Used += small.Used
	all.Capacity += small.Capacity
	all.Waiting += small.Waiting
	return all
}

func (m *Memory) budget(name string) Budget {
	m.mu.Lock()
	defer m.mu.Unlock()
	return Budget{name, m.capacity - m.free, m.capacity, len(m.waiting)}
}
