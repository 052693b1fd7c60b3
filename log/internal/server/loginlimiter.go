package server

import (
	"maps"
	"sync"
	"time"
)

// loginLimiter slows down password guessing across connections. The delay after a failed
// login is not enough, because one address can have a thousand connections.
//
// A subnet may fail loginFailureBurst times, then loginFailuresPerSecond. Beyond that all
// its logins wait before the password is checked; delaying only wrong ones would reveal the
// result. Legitimate clients in that subnet therefore wait too, up to maxLoginDelay.
//
// The zero value is ready for concurrent use.
type loginLimiter struct {
	mu sync.Mutex
	// clearAt is the time at which each subnet's failures have expired.
	clearAt map[string]time.Time // guarded by mu
}

const (
	loginFailureBurst      = 50
	loginFailuresPerSecond = 10
	// maxLoginDelay leaves time for the login itself before its connection is closed.
	maxLoginDelay = 10 * time.Second
	// maxTrackedSubnets bounds the map. Further subnets are not delayed: an attacker with
	// that many evades a limit per subnet anyway.
	maxTrackedSubnets = 10_000
)

// wait returns the delay for the next login from address.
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
		maps.DeleteFunc(g.clearAt, func(_ string, at time.Time) bool { return at.Before(now) })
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
