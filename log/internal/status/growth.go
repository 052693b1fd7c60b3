package status

import (
	"sync"
	"time"
)

const (
	// Growth measures over one to two growthWindows, which evens out the deletion of segments.
	growthWindow = 10 * time.Minute
	// shortestWindow is the least that it extrapolates, and horizon the furthest.
	shortestWindow = time.Minute
	horizon        = 365 * 24 * time.Hour
)

// Growth estimates when a disk will be full. It is safe for concurrent use.
type Growth struct {
	mu           sync.Mutex
	older, newer usage
}

type usage struct {
	at    time.Time
	bytes int64
}

// Observe notes the size of the node's records.
func (g *Growth) Observe(now time.Time, usedBytes int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	u := usage{now, usedBytes}
	switch {
	case g.older.bytes == 0 || usedBytes < g.older.bytes:
		g.older, g.newer = u, u
	case now.Sub(g.newer.at) >= growthWindow:
		g.older, g.newer = g.newer, u
	}
}

// TimeLeft returns the time until the disk is full, or 0 if that is not in sight.
func (g *Growth) TimeLeft(now time.Time, usedBytes, totalBytes int64) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	window, grown := now.Sub(g.older.at), usedBytes-g.older.bytes
	if g.older.bytes == 0 || window < shortestWindow || grown <= 0 {
		return 0
	}
	if left := float64(window) * float64(totalBytes-usedBytes) / float64(grown); left < float64(horizon) {
		return max(time.Duration(left), time.Second)
	}
	return 0
}
