package access

import "sync"

// The log throttles guessing by delaying password checks, which works only if few can wait at
// once. The total is that of a node's unauthenticated connections.
const (
	maxPending        = 512
	maxPendingPerHost = 64
)

// pending counts the password checks in progress.
type pending struct {
	mu     sync.Mutex
	total  int
	byHost map[string]int
}

// begin reports whether a check can start. If so, the caller must call end.
func (p *pending) begin(host string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.total >= maxPending || p.byHost[host] >= maxPendingPerHost {
		return false
	}
	if p.byHost == nil {
		p.byHost = map[string]int{}
	}
	p.total++
	p.byHost[host]++
	return true
}

func (p *pending) end(host string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total--
	if p.byHost[host]--; p.byHost[host] == 0 {
		delete(p.byHost, host)
	}
}
