package clusterctl

import (
	"testing"
	"time"
)

func TestMeter(t *testing.T) {
	var m Meter
	for _, step := range []struct {
		second, mebibytes int64
		want              string
	}{
		{0, 2048, "2 GiB to copy"},
		{10, 1548, "1.5 GiB to copy at 50 MiB/s, about 30s left"},
		{40, 1518, "1.5 GiB to copy at 1 MiB/s, about 25m18s left"}, // the fast start is forgotten
		{70, 1600, "1.6 GiB to copy"},                               // producers are faster
		{71, 0, "0 B to copy"},
	} {
		if got := m.Observe(time.Unix(step.second, 0), step.mebibytes<<20); got != step.want {
			t.Errorf("after %d s: %q, want %q", step.second, got, step.want)
		}
	}
}
