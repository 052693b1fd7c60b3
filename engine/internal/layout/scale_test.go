package layout

import (
	"testing"
	"time"
)

func TestScaler(t *testing.T) {
	type step struct {
		at      int // seconds
		workers string
		running int
		want    int
		due     int // seconds; 0 is never
	}
	for name, steps := range map[string][]step{
		"grows when stable and warm": {
			{0, "A3:0", 1, 1, 0}, {1, "A3:0 A3", 1, 1, 601}, {2, "A3:0 A3:1~1 A3~2", 1, 1, 5}, {5, "A3:0 A3:1~1 A3:2~2", 1, 3, 0},
		},
		"does not wait for ever for a cold worker": {
			{0, "A2:0 A2", 1, 1, 600}, {300, "A2:0 A2:1 A2", 1, 1, 600}, {600, "A2:0 A2:1 A2", 1, 2, 0},
		},
		"waits a minute for a missing worker": {
			{0, "A3:0 A3:1", 3, 3, 60}, {30, "A3 A3 A3", 3, 3, 0}, {40, "A3 A3", 3, 3, 100}, {100, "A3 A3", 3, 2, 0}, {101, "A3 A3", 2, 2, 0},
		},
		"shrinks soon to a lower value": {
			{0, "A3 A3 A3", 3, 3, 0}, {10, "A2 A2 A3", 3, 3, 13}, {13, "A2 A2 A3", 3, 2, 70},
		},
		"starts at a lower value": {{0, "A2", 3, 2, 60}, {60, "A2", 3, 1, 0}},
	} {
		var s Scaler
		start := time.Unix(1e9, 0)
		for _, step := range steps {
			r := Assign(claimsOf(step.workers, &Layout{Shards: step.running, Version: "A"}))
			got, due := s.Shards(r, step.running, start.Add(time.Duration(step.at)*time.Second))
			if got != step.want || due.IsZero() != (step.due == 0) || step.due > 0 && due.Sub(start) != time.Duration(step.due)*time.Second {
				t.Errorf("%s: %+v: got %d shards until %v", name, step, got, due.Sub(start))
			}
		}
	}
}
