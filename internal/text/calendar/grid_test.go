package calendar

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func period(t testing.TB, text string) Period {
	t.Helper()
	p, err := ParsePeriod(text)
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return p
}

func grid(t testing.TB, length, offset string, z *time.Location) *Grid {
	t.Helper()
	g, err := NewGrid(period(t, length), period(t, offset), z)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// next is the naive model: the wall time at which the interval ends that a clock is in
// when the latest time that it has read so far is wall. It counts with package time.
func next(length, offset string, wall time.Time) time.Time {
	var shift time.Duration
	months := 0
	switch offset {
	case "6h":
		shift = 6 * time.Hour
	case "6d":
		shift = 6 * 24 * time.Hour
	case "1mo":
		months = 1
	}
	wall = wall.Add(-shift)
	y, m, d := wall.Date()
	midnight := time.Date(y, m, d, 0, 0, 0, 0, time.UTC)
	switch length {
	case "1d":
		midnight = midnight.AddDate(0, 0, 1)
	case "3d":
		midnight = midnight.AddDate(0, 0, 3-int(FloorMod(midnight.Unix()/86400, 3)))
	case "1w":
		midnight = midnight.AddDate(0, 0, 7-(int(midnight.Weekday())+6)%7)
	case "1mo":
		midnight = time.Date(y, m+1, 1, 0, 0, 0, 0, time.UTC)
	case "3mo":
		for midnight = time.Date(y, m+1, 1, 0, 0, 0, 0, time.UTC); (int(midnight.Month())-1-months)%3 != 0; {
			midnight = midnight.AddDate(0, 1, 0)
		}
	case "1y":
		midnight = time.Date(y+1, time.January, 1, 0, 0, 0, 0, time.UTC)
	}
	return midnight.Add(shift)
}

// TestGrid walks through a year by quarters of an hour and compares each interval with the
// naive model: an interval ends when the clock first reads its label or a later time.
func TestGrid(t *testing.T) {
	rng := random(t)
	const quarter = 15 * 60 * Second
	cases := [][2]string{{"1d", "0"}, {"1d", "6h"}, {"3d", "0"}, {"1w", "0"}, {"1w", "6d"}, {"1mo", "0"}, {"1mo", "6d"}, {"3mo", "0"}, {"3mo", "1mo"}, {"1y", "0"}}
	for range testseed.Size(10, 40) {
		z, c := zone(t, oddZones[rng.IntN(len(oddZones))]), cases[rng.IntN(len(cases))]
		g := grid(t, c[0], c[1], z)
		at := DayNumber(1950+rng.Int64N(95), 1+rng.Int64N(12), 1) * Day
		latest, start, label := int64(math.MinInt64), int64(math.MinInt64), int64(0)
		for end := at + 400*Day; at < end; at += quarter {
			_, offset := time.UnixMicro(at).In(z).Zone()
			latest = max(latest, at+int64(offset)*Second)
			if want := next(c[0], c[1], time.UnixMicro(latest).UTC()).UnixMicro(); want != label {
				if start, label = at, want; end-at > 399*Day {
					start = math.MinInt64 // the walk did not begin with an interval
				}
			}
			s := g.At(at)
			if s.Label != label || s.Start > at || at >= s.End || start != math.MinInt64 && s.Start != start || g.End(s.Label) != s.End {
				t.Fatalf("%s in %s: %+v at %s (%d), not %d from %d", g, z, s, time.UnixMicro(at).In(z), at, label, start)
			}
			if n := rng.Int64N(100); g.Next(g.Next(label, n), -n) != label || g.Next(label, n+1) <= label {
				t.Fatalf("%s: %d intervals after %d and back is %d", g, n, label, g.Next(g.Next(label, n), -n))
			}
		}
	}
}

// TestGridIsMonotonic holds at the ends of time too.
func TestGridIsMonotonic(t *testing.T) {
	rng := random(t)
	for _, z := range []string{"UTC", "Pacific/Apia", "America/St_Johns"} {
		for _, c := range [][2]string{{"7us", "3us"}, {"1h", "15m"}, {"1d", "6h"}, {"1w", "0"}, {"1mo", "0"}, {"290y", "0"}} {
			g := grid(t, c[0], c[1], zone(t, z))
			for range 2000 {
				at := int64(rng.Uint64()) >> rng.IntN(62)
				other := at + 1 + rng.Int64N(1<<rng.IntN(50))
				if s := g.At(at); s.Start > at || s.End <= at || other > at && g.At(other).End < s.End {
					t.Fatalf("%s: %+v at %d, %+v at %d", g, s, at, g.At(other), other)
				}
			}
			if s := g.At(math.MaxInt64); s.End != math.MaxInt64 {
				t.Errorf("%s ends at %d", g, s.End)
			}
			if s := g.At(math.MinInt64); s.End > math.MinInt64+g.Longest() && g.step > 0 {
				t.Errorf("%s begins with %+v", g, s)
			}
		}
	}
}

// TestGridText: state belongs to the text, so these never change.
func TestGridText(t *testing.T) {
	berlin := zone(t, "Europe/Berlin")
	for _, c := range []struct {
		length, offset string
		zone           *time.Location
		want           string
	}{
		{"1m", "0", nil, "1m0s"}, {"1d", "0", nil, "24h0m0s"}, {"24h", "0", berlin, "24h0m0s"}, {"7d", "0", time.UTC, "168h0m0s"},
		{"1d", "6h", nil, "24h0m0s offset 6h0m0s"}, {"1w", "0", nil, "168h0m0s offset 96h0m0s"}, {"1w", "3d", nil, "168h0m0s"},
		{"1d", "0", berlin, "1d zone Europe/Berlin"}, {"1w", "6d", berlin, "1w offset 144h0m0s zone Europe/Berlin"},
		{"12mo", "3mo", nil, "1y offset 3mo zone UTC"}, {"5mo", "0", berlin, "5mo zone Europe/Berlin"},
	} {
		if got := grid(t, c.length, c.offset, c.zone).String(); got != c.want {
			t.Errorf("%s from %s: %q, not %q", c.length, c.offset, got, c.want)
		}
	}
	for _, c := range [][2]string{{"0", "0"}, {"0d", "0"}, {"1h", "1h"}, {"1d", "1d"}, {"1d", "1mo"}, {"1w", "7d"}, {"1mo", "1mo"}, {"1mo", "28d"}, {"1y", "365d"}} {
		if g, err := NewGrid(period(t, c[0]), period(t, c[1]), berlin); err == nil {
			t.Errorf("%s from %s is taken: %s", c[0], c[1], g)
		}
	}
}

func BenchmarkGrid(b *testing.B) {
	for name, g := range map[string]*Grid{"fixed": grid(b, "1d", "0", nil), "local": grid(b, "1d", "0", zone(b, "Europe/Berlin"))} {
		b.Run(name, func(b *testing.B) {
			rng := rand.New(rand.NewPCG(1, 1))
			times := make([]int64, 1024)
			for i := range times { // around midnight, out of order
				times[i] = DayNumber(2026, 7, 1)*Day + rng.Int64N(4*Hour) - 4*Hour
			}
			sum := int64(0)
			for i := range b.N {
				sum += g.At(times[i%1024]).End
			}
			b.ReportAllocs()
		})
	}
}
