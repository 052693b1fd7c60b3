package peer

import (
	"errors"
	"log/slog"
	"sync"
	"time"
)

const (
	// outageGrace is how long a node must be unreachable to be logged. Dials fail briefly
	// whenever a node joins or restarts.
	outageGrace = 2 * time.Second
	// repeatInterval is the least time between two log lines about the same trouble.
	repeatInterval = time.Minute
)

// eventLog condenses failures, which recur many times a second, into a few log lines.
type eventLog struct {
	logger *slog.Logger

	mu      sync.Mutex
	outages map[int32]outage
	warned  map[string]time.Time // by message
}

// outage is a run of failed dials to one node.
type outage struct{ began, logged time.Time }

func newEventLog(logger *slog.Logger) *eventLog {
	return &eventLog{logger: logger, outages: map[int32]outage{}, warned: map[string]time.Time{}}
}

func (l *eventLog) warn(message string, args ...any) {
	l.mu.Lock()
	due := time.Since(l.warned[message]) >= repeatInterval
	if due {
		l.warned[message] = time.Now()
	}
	l.mu.Unlock()
	if due {
		l.logger.Warn(message, args...)
	}
}

func (l *eventLog) failedToReach(node int32, err error) {
	l.mu.Lock()
	o, known := l.outages[node]
	if !known {
		o.began = time.Now()
	}
	due := time.Since(o.began) >= outageGrace && time.Since(o.logged) >= repeatInterval
	if due {
		o.logged = time.Now()
	}
	l.outages[node] = o
	l.mu.Unlock()
	log := l.logger.Warn
	if errors.Is(err, ErrRefused) {
		log = l.logger.Info // the node is stopped; only the controller knows whether on purpose
	}
	if due {
		log("cannot reach another node", "other", node, "for", time.Since(o.began).Round(time.Second), "error", err)
	}
}

func (l *eventLog) reached(node int32) {
	l.mu.Lock()
	o := l.outages[node]
	delete(l.outages, node)
	l.mu.Unlock()
	if !o.logged.IsZero() {
		l.logger.Info("another node is reachable again", "other", node, "after", time.Since(o.began).Round(time.Second))
	}
}
