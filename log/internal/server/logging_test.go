package server

import (
	"testing"
	"time"
)

func TestLogLimiter(t *testing.T) {
	var q LogLimiter
	now := time.Unix(100, 0)
	for i := range 25 {
		if _, ok := q.Allow(now); ok != (i < maxLinesPerSecond) {
			t.Fatalf("line %d allowed: %v", i, ok)
		}
	}
	if suppressed, ok := q.Allow(now.Add(time.Second)); !ok || suppressed != 25-maxLinesPerSecond {
		t.Fatalf("a second later: %d suppressed, %v", suppressed, ok)
	}
}
