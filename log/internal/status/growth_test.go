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
		wantMinutes        time.Duration
	}{
		{"at rest", 1, 0, 0},
		{"producers begin", 5, 20, 90},
		{"slower producers", 30, 10, 150},
		{"a trim", 1, -450, 0},
		{"after the trim", 1, 50, 38},
		{"no producers", 30, 0, 0},
	} {
		for range step.minutes {
			now, used = now.Add(time.Minute), used+step.perMinute
			g.Observe(now, used)
		}
		if got := g.TimeLeft(now, used, 2000); got != step.wantMinutes*time.Minute {
			t.Errorf("%s: %v left, want %d minutes", step.name, got, step.wantMinutes)
		}
	}
}
