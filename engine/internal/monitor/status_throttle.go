package monitor

import (
	"sync"
	"time"
)

const (
	// throttleLingers is how long after a throttle's end the writes still count as throttled. Answers under one quota are
	// less than that apart.
	throttleLingers = time.Minute

	quotaFix = "raise producer_byte_rate for the worker's user or client id, which `millrace quota list` shows"
)

// Throttle is a time in which a quota of the log has kept delaying a worker's writes.
type Throttle struct {
	Since time.Time `json:"since"`
	Until time.Time `json:"until"` // when the latest delay ends
}

// Lasts reports whether the writes count as throttled.
func (t Throttle) Lasts(now time.Time) bool { return now.Sub(t.Until) < throttleLingers }

// delays returns the throttle as a Delay, if it lasts.
func (t Throttle) delays(now time.Time) []Delay {
	if !t.Lasts(now) {
		return nil
	}
	return []Delay{{Cause: "quota", For: now.Sub(t.Since), Reason: "a quota of the log", Fix: "if the pipeline falls behind, " + quotaFix}}
}

// throttleRecord holds a worker's Throttle. Its shards have the same quota.
type throttleRecord struct {
	mu sync.Mutex
	Throttle
}

// Throttled records that the log delays the worker's writes until some time. It logs when such delays begin.
func (w *worker) Throttled(until time.Time) {
	t, now := &w.throttle, time.Now()
	t.mu.Lock()
	begins := !t.Lasts(now)
	if begins {
		t.Since = now
	}
	if until.After(t.Until) {
		t.Until = until
	}
	t.mu.Unlock()
	if begins {
		w.logger.Warn("a quota of the log throttles the pipeline's writes; if it falls behind, " + quotaFix)
		w.Changed.Notify()
	}
}

// Throttle returns the latest throttle, or the zero value.
func (w *worker) Throttle() Throttle {
	w.throttle.mu.Lock()
	defer w.throttle.mu.Unlock()
	return w.throttle.Throttle
}
