package builtin

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/internal/testseed"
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
		for range 60 {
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
