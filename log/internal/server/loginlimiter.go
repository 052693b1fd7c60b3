package server

import (
	"sync"
	"time"
)

// loginLimiter slows down who tries passwords over many connections. Each connection waits
// after a failed login already, but an address can have a thousand of them.
//
// An address may fail freeGuesses times at once and guessesPerSecond after that. Beyond
// it its next logins wait before their password is looked at, right or wrong: were only
// wrong ones to wait, an answer that does not come would tell as much. So whoever shares
// an address with somebody who guesses waits too, maxGuessWait at most.
//
// The zero value is ready; it may be used concurrently.
type loginLimiter struct {
	mu sync.Mutex
	// clearAt is when an address will have no failures left that count, by neighbourhood.
	clearAt map[string]time.Time // guarded by mu
}

const (
	loginFailureBurst      = 50
	loginFailuresPerSecond = 10
	// maxLoginDelay leaves time for the login itself before its connection is closed.
	maxLoginDelay = 10 * time.Second
	// maxTrackedSubnets bounds the addresses that are remembered. Those beyond it are not
	// slowed down: to have so many, one need not guess over few.
	maxTrackedSubnets = 10_000
)

// wait is how long the next login of an address has to wait.
func (g *loginLimiter) wait(address string, now time.Time) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	free, known := g.clearAt[address]
	if !known {
		return 0
	}
	return min(max(free.Sub(now)-loginFailureBurst*time.Second/loginFailuresPerSecond, 0), maxLoginDelay)
}

// failed counts a failure.
func (g *loginLimiter) failed(address string, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	free, known := g.clearAt[address]
	if !known && len(g.clearAt) >= maxTrackedSubnets {
		for other, at := range g.clearAt {
			if at.Before(now) {
				delete(g.clearAt, other)
			}
		}
		if len(g.clearAt) >= maxTrackedSubnets {
			return
		}
	}
	if free.Before(now) {
		free = now
	}
	if g.clearAt == nil {
		g.clearAt = map[string]time.Time{}
	}
	g.clearAt[address] = free.Add(time.Second / loginFailuresPerSecond)
}
