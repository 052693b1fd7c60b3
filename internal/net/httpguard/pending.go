package httpguard

import "sync"

// The log throttles guessing by delaying password checks, which works only if few can wait at
// once. The total is that of a node's unauthenticated connections.
const (
	maxPending        = 512
	MaxPendingPerHost = 64
)

// Pending counts the password checks in progress.
type Pending struct {
	mu     sync.Mutex
	total  int
	byHost map[string]int
}

// Begin reports whether a check can start. If so, the caller must call End.
func (p *Pending) Begin(host string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.total >= maxPending || p.byHost[host] >= MaxPendingPerHost {
		return false
	}
	if p.byHost == nil {
		p.byHost = map[string]int{}
	}
	p.total++
	p.byHost[host]++
	return true
}

// End ends a check that Begin has allowed.
func (p *Pending) End(host string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total--
	if p.byHost[host]--; p.byHost[host] == 0 {
		delete(p.byHost, host)
	}
}
