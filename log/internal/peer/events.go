package peer

import (
	"log/slog"
	"sync"
	"time"
)

// repeatInterval is the least time between two log lines about the same trouble.
const repeatInterval = time.Minute

// eventLog condenses failures, which recur many times a second, into a few log lines.
type eventLog struct {
	logger *slog.Logger

	mu          sync.Mutex
	unreachable map[int32]time.Time  // when the node was last logged as unreachable
	warned      map[string]time.Time // by message
}

func (l *eventLog) warn(message string, args ...any) {
	if due(&l.mu, l.warned, message) {
		l.logger.Warn(message, args...)
	}
}

func (l *eventLog) failedToReach(node int32, err error) {
	if due(&l.mu, l.unreachable, node) {
		l.logger.Warn("cannot reach another node", "other", node, "error", err)
	}
}

func (l *eventLog) reached(node int32) {
	l.mu.Lock()
	_, was := l.unreachable[node]
	delete(l.unreachable, node)
	l.mu.Unlock()
	if was {
		l.logger.Info("another node is reachable again", "other", node)
	}
}

// due reports whether key may be logged now, and if so records the time in last.
func due[K comparable](mu *sync.Mutex, last map[K]time.Time, key K) bool {
	mu.Lock()
	defer mu.Unlock()
	if time.Since(last[key]) < repeatInterval {
		return false
	}
	last[key] = time.Now()
	return true
}
