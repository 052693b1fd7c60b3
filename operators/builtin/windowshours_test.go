package builtin

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/operatortest"
)

// localBoundaries returns the instants near middle at which a zone's clock first reaches each multiple of
// some hours, plus an offset. It watches the clock, a quarter of an hour at a time.
func localBoundaries(zone *time.Location, middle time.Time, hours, offset int64) (all []int64) {
	count := func(at time.Time) int64 {
		_, ahead := at.In(zone).Zone()
		return (at.Unix() + int64(ahead) - offset*3600) / (hours * 3600)
	}
	at := middle.AddDate(0, 0, -4)
	for reached := count(at); at.Before(middle.AddDate(0, 0, 4)); at = at.Add(15 * time.Minute) {
		for ; reached < count(at); reached++ {
			all = append(all, at.UnixMicro())
		}
	}
	return all
}

// TestLocalHours: shifts from 06:00 in Berlin, and India's hours, stayed on UTC's grid.
func TestLocalHours(t *testing.T) {
	type config = operatortest.Config
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, c := range []struct {
		zone, near    string
		hours, offset int64
	}{
		{"Europe/Berlin", "2026-03-29", 8, 6}, {"Europe/Berlin", "2026-10-25", 2, 0}, {"Asia/Kolkata", "2026-03-29", 1, 0},
		{"America/New_York", "2026-11-01", 12, 1}, {"Australia/Adelaide", "2026-10-04", 1, 0}, {"Australia/Lord_Howe", "2026-04-05", 3, 2},
	} {
		zone, err := calendar.Zone(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		middle, _ := time.Parse(time.DateOnly, c.near)
		bounds, pane := localBoundaries(zone, middle, c.hours, c.offset), fmt.Sprint(c.hours, "h")
		var rows []operatortest.Row
		for range testseed.Size(20, 60) {
			rows = append(rows, operatortest.Row{Values: []any{1}, At: middle.UnixMicro() + rng.Int64N(2*calendar.Day) - calendar.Day})
		}
		for kind, length := range map[string]any{
			"tumbling": pane, "hopping": config{"size": fmt.Sprint(3*c.hours, "h"), "slide": pane}, "cumulative": config{"size": pane, "step": "1h"},
		} {
			test := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "n: int64"), Rows: rows, OutOfOrder: 1 << 60, Config: config{
				"window": config{kind: length, "offset": fmt.Sprint(c.offset, "h"), "zone": c.zone}, "compute": operatortest.Map{{"n", "count()"}}}}
			want := func(start, end int64) {
				if n := len(slices.DeleteFunc(slices.Clone(rows), func(r operatortest.Row) bool { return r.At < start || r.At >= end })); n > 0 {
					test.Want = append(test.Want, fmt.Sprintf("%d %d %d @%d", start, end, n, end-1))
				}
			}
			for i, start := range bounds[:len(bounds)-3] {
				end := bounds[i+1]
				if kind == "hopping" {
					end = bounds[i+3]
				}
				for step := start + calendar.Hour; kind == "cumulative" && step < end; step += calendar.Hour {
					want(start, step)
				}
				want(start, end)
			}
			t.Run(c.zone+"/"+kind, func(t *testing.T) { operatortest.Test(t, test) })
		}
	}
}

// TestSkippedWindows: fill gave a row to a window of no length. Adelaide's clock goes from 02:00 to 03:00
// at 16:30 UTC.
func TestSkippedWindows(t *testing.T) {
	type config = operatortest.Config
	gap := time.Date(2026, 10, 3, 16, 30, 0, 0, time.UTC).UnixMicro()
	const minute = calendar.Hour / 60
	for _, c := range []struct {
		kind   string
		length any
		fill   string
		want   [][3]int64 // start and end in minutes after the gap, and the count
	}{
		{"tumbling", "1h", "2h", [][3]int64{{-60, 0, 1}, {0, 60, 1}, {60, 120, 0}, {120, 180, 0}}},
		{"tumbling", "20m", "20m", [][3]int64{{-20, 0, 1}, {0, 20, 1}, {20, 40, 0}}},
		{"hopping", config{"size": "2h", "slide": "1h"}, "", [][3]int64{{-120, 0, 1}, {-60, 0, 1}, {0, 60, 1}, {0, 120, 1}}},
		{"hopping", config{"size": "3h", "slide": "1h"}, "", [][3]int64{{-180, 0, 1}, {-120, 0, 1}, {-60, 60, 2}, {0, 120, 1}, {0, 180, 1}}},
		{"hopping", config{"size": "40m", "slide": "20m"}, "", [][3]int64{{-40, 0, 1}, {-20, 0, 1}, {0, 20, 1}, {0, 40, 1}}},
		{"cumulative", config{"size": "1h", "step": "30m"}, "", [][3]int64{{-60, 0, 1}, {0, 30, 1}, {0, 60, 1}}},
		{"cumulative", config{"size": "2h", "step": "30m"}, "", [][3]int64{{-120, 0, 1}, {0, 30, 1}, {0, 60, 1}}},
	} {
		test := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "n: int64"), OutOfOrder: 1 << 60,
			Rows:   []operatortest.Row{{Values: []any{1}, At: gap - 1}, {Values: []any{1}, At: gap}},
			Config: config{"window": config{c.kind: c.length, "zone": "Australia/Adelaide"}, "compute": operatortest.Map{{"n", "count()"}}}}
		if c.fill != "" {
			test.Config["fill"] = config{"for": c.fill}
		}
		for _, w := range c.want {
			test.Want = append(test.Want, fmt.Sprintf("%d %d %d @%d", gap+w[0]*minute, gap+w[1]*minute, w[2], gap+w[1]*minute-1))
		}
		t.Run(fmt.Sprint(c.kind, c.length), func(t *testing.T) { operatortest.Test(t, test) })
	}
}
