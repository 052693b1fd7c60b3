package status

import (
	"testing"
	"time"
)

func TestGrowth(t *testing.T) {
	var g Growth
	now, used := time.Unix(1, 0), int64(100)
	for _, step := range []struct {
		name               string
		minutes, perMinute int64
		restart            bool
		wantMinutes        time.Duration
	}{
		{"healthy", 30, 0, true, 0},
		{"an outage", 5, 20, false, 90},
		{"slower producers", 30, 10, false, 150},
		{"a trim", 1, -450, false, 0},
		{"after the trim", 1, 50, false, 38},
		{"no producers", 30, 0, false, 0},
	} {
		for range step.minutes {
			now, used = now.Add(time.Minute), used+step.perMinute
			g.Observe(now, used, step.restart)
		}
		if got := g.TimeLeft(now, used, 2000); got != step.wantMinutes*time.Minute {
			t.Errorf("%s: %v left, want %d minutes", step.name, got, step.wantMinutes)
		}
	}
}
