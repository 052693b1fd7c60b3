package calendar

import (
	"errors"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/text/duration"
	"github.com/millrace/millrace/operators/spec"
)

// random is a generator whose seed a failed test names.
func random(t *testing.T) *rand.Rand {
	return rand.New(rand.NewPCG(testseed.Get(t), 0))
}

// oddZones have had, since 1950: changes of half an hour, at midnight, one minute after
// it, by three hours, in the winter, for a month of the moon; days skipped and repeated.
var oddZones = []string{"Australia/Lord_Howe", "America/Sao_Paulo", "Asia/Beirut", "America/Havana", "Atlantic/Azores", "America/St_Johns",
	"Antarctica/Troll", "Antarctica/Casey", "Europe/Dublin", "Africa/Casablanca", "Asia/Gaza", "Pacific/Apia", "Pacific/Kwajalein", "Asia/Kathmandu", "Europe/Berlin", "UTC"}

func zone(t testing.TB, name string) *time.Location {
	t.Helper()
	z, err := Zone(name)
	if err != nil {
		t.Fatal(err)
	}
	return z
}

func TestDate(t *testing.T) {
	rng := random(t)
	for range 100_000 {
		days := rng.Int64N(8_000_000) - 4_000_000
		y, m, d := Date(days)
		want := time.Unix(days*86400, 0).UTC()
		if int(y) != want.Year() || int(m) != int(want.Month()) || int(d) != want.Day() {
			t.Fatalf("day %d is %d-%d-%d, not %s", days, y, m, d, want)
		}
		if got := DayNumber(y, m, d); got != days {
			t.Fatalf("%d-%d-%d is day %d, not %d", y, m, d, got, days)
		}
	}
}

func TestZone(t *testing.T) {
	for name, hint := range map[string]string{
		"Europe/Berln": "did you mean Europe/Berlin?", "europe/berlin": "did you mean Europe/Berlin?", "new york": "did you mean America/New_York?",
		"PST": "zones are named by continent and city, such as Europe/Berlin", "utc": "did you mean UTC?", "Buenos Aires": "did you mean America/Argentina/Buenos_Aires?",
		"Local": "zones are named by continent and city, such as Europe/Berlin", "": "zones are named by continent and city, such as Europe/Berlin",
	} {
		_, err := Zone(name)
		var e *spec.Error
		if !errors.As(err, &e) || e.Rule != "unknown-zone" || e.Hint != hint {
			t.Errorf("%q: %v", name, err)
		}
	}
	if z := zone(t, "Etc/UTC"); z != time.UTC {
		t.Errorf("Etc/UTC is %p %v", z, z)
	}
	if z := zone(t, "Europe/London"); z.String() != "Europe/London" {
		t.Errorf("Europe/London is %v", z)
	}
}

// TestClock compares readings with package time, and the way back with a search through
// all minutes around: some clocks were changed one minute after midnight.
func TestClock(t *testing.T) {
	rng := random(t)
	const minute, quarter = 60 * Second, 15 * 60 * Second
	for range 500 {
		z := zone(t, oddZones[rng.IntN(len(oddZones))])
		clock := NewClock(z)
		read := func(at int64) int64 {
			_, offset := time.UnixMicro(at).In(z).Zone()
			return at + int64(offset)*Second
		}
		base := DayNumber(1950+rng.Int64N(95), 1, 1) * Day
		for range 20 {
			at := base + rng.Int64N(365*Day)
			if got := clock.Read(at); got != read(at) {
				t.Fatalf("%s at %d: reads %d, not %d", z, at, got, read(at))
			}
			wall := at / quarter * quarter
			first := wall - 24*Hour
			for read(first) < wall {
				first += quarter
			}
			for first -= quarter; read(first) < wall; {
				first += minute
			}
			moved := first
			if read(first) > wall { // skipped: what a clock would read that is not changed
				moved = first - minute + wall - read(first-minute)
			}
			if got := clock.Reach(wall); got != first {
				t.Fatalf("%s reads %s first at %d, not %d", z, time.UnixMicro(wall).UTC(), first, got)
			}
			if got := clock.Instant(wall); got != moved {
				t.Fatalf("%s in %s is %d, not %d", time.UnixMicro(wall).UTC(), z, moved, got)
			}
		}
	}
}

// TestClockAtTheEnds: no reading and no way back overflows.
func TestClockAtTheEnds(t *testing.T) {
	for _, name := range oddZones {
		clock := NewClock(zone(t, name))
		for _, at := range []int64{math.MinInt64, math.MinInt64 + 1, -farthest - 1, farthest, math.MaxInt64 - 1, math.MaxInt64} {
			if got := clock.Read(at); got != at {
				t.Errorf("%s reads %d at %d", name, got, at)
			}
			if got := clock.Instant(at); got != at {
				t.Errorf("%s: %d is %d", name, at, got)
			}
			clock.Read(0)
			if got := clock.Reach(at); got != at {
				t.Errorf("%s reaches %d at %d", name, at, got)
			}
		}
	}
}

func TestParsePeriod(t *testing.T) {
	for text, want := range map[string]Period{
		"1d": {1, Days}, "7 days": {7, Days}, "1w": {1, Weeks}, "2 Weeks": {2, Weeks}, "1mo": {1, Months}, "3 months": {3, Months}, "1y": {1, Years},
		"24h": {Day, Elapsed}, "1d12h": {36 * Hour, Elapsed}, "0.5d": {12 * Hour, Elapsed}, "5m": {300 * Second, Elapsed}, " 1h 30m ": {90 * 60 * Second, Elapsed}, "0": {0, Elapsed},
	} {
		if got, err := ParsePeriod(text); err != nil || got != want {
			t.Errorf("%q is %v (%v), not %v", text, got, err, want)
		}
	}
	for text, want := range map[string]error{
		"": duration.ErrSyntax, "mo": duration.ErrSyntax, "1M": duration.ErrSyntax, "1mo2d": duration.ErrSyntax, "0.5y": duration.ErrSyntax, "-1d": duration.ErrSyntax,
		"5ns": ErrFine, "291y": duration.ErrRange, "99999999999999999999d": duration.ErrRange,
	} {
		if got, err := ParsePeriod(text); !errors.Is(err, want) {
			t.Errorf("%q is %v (%v), not refused with %v", text, got, err, want)
		}
	}
}
