package engine

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

// TestWarnOnce: every batch of a source in the wrong unit carries the same warning.
func TestWarnOnce(t *testing.T) {
	var log bytes.Buffer
	p := &Pipeline{job: &job{logger: slog.New(slog.NewTextHandler(&log, nil))}}
	for range 3 {
		p.warnOnce("clicks", "its numbers look like seconds")
		p.warnOnce("views", "its numbers look like seconds")
	}
	if n := strings.Count(log.String(), "look like seconds"); n != 2 || !strings.Contains(log.String(), "source=views") {
		t.Errorf("logged %d times:\n%s", n, &log)
	}
}
