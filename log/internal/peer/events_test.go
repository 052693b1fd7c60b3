package peer

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Every successful join made the controller warn that it could not reach the new node.
func TestOnlyLastingOutagesAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for lasts, lines := range map[time.Duration]int{time.Second: 0, 10 * time.Second: 2, 90 * time.Second: 3} {
			var log strings.Builder
			events := newEventLog(slog.New(slog.NewTextHandler(&log, nil)))
			for began := time.Now(); time.Since(began) < lasts; time.Sleep(100 * time.Millisecond) {
				events.failedToReach(2, ErrRefused)
			}
			events.reached(2)
			events.reached(2)
			if strings.Count(log.String(), "\n") != lines {
				t.Errorf("an outage of %v, want %d lines:\n%s", lasts, lines, &log)
			}
		}
	})
}
