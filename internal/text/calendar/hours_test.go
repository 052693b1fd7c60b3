package calendar

import (
	"math"
	"testing"
)

// TestChangeover: east and west of UTC, intervals and their labels follow each other through the change of grids.
func TestChangeover(t *testing.T) {
	const at = 20_000*Day + 14*Hour
	for name, first := range map[string]int64{"Europe/Berlin": 6 * Hour, "America/New_York": 4 * Hour, "Asia/Kolkata": 5 * Hour / 2, "Etc/GMT-9": 7 * Hour} {
		zone, err := Zone(name)
		if err != nil {
			t.Fatal(err)
		}
		utc, _ := NewGrid(Period{8 * Hour, Elapsed}, Period{6 * Hour, Elapsed}, nil)
		g, local := LocalHours(utc, zone), LocalHours(utc, zone)
		g.At(at - 1) // to be forgotten
		g.KeepUTCUntil(at)
		if s := g.At(at); s.Start != at || s.End != at+first {
			t.Errorf("%s: the first local interval is %v", name, s)
		}
		for s := g.At(at - 2*Day); s.End < at+2*Day; {
			next := g.At(s.End)
			if s.End <= at && s != utc.At(s.Start) || s.End > at && s.End != local.At(s.Start).End ||
				next.Start != s.End || next.Label != g.Next(s.Label, 1) || g.End(s.Label) != s.End {
				t.Fatalf("%s: %v is followed by %v", name, s, next)
			}
			s = next
		}
		if g.KeepUTCUntil(math.MinInt64); g.At(at-1) != local.At(at-1) {
			t.Errorf("%s: the changeover stays", name)
		}
	}
}
