package builtin

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/internal/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// TestDaysSlideByTheLocalClock: a day in slides of hours was refused in every zone but UTC. A window
// runs from one reading of the clock to the same reading on the next day.
func TestDaysSlideByTheLocalClock(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, c := range []struct {
		zone, near string
		hours      int
	}{{"Asia/Kolkata", "2026-03-29", 12}, {"Europe/Berlin", "2026-03-29", 1}, {"Europe/Berlin", "2026-10-25", 2}} {
		zone, err := calendar.Zone(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		middle, err := time.Parse(time.DateOnly, c.near)
		if err != nil {
			t.Fatal(err)
		}
		reach := func(wall time.Time) int64 {
			at := wall.Add(-12 * time.Hour)
			for at.In(zone).Format(time.DateTime) < wall.Format(time.DateTime) {
				at = at.Add(30 * time.Minute)
			}
			return at.UnixMicro()
		}
		test := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "n: int64"), OutOfOrder: 1 << 60, Config: operatortest.Config{
			"window":  operatortest.Config{"hopping": operatortest.Config{"size": "1d", "slide": fmt.Sprint(c.hours, "h")}, "zone": c.zone},
			"compute": operatortest.Map{{"n", "count()"}}}}
		for range 60 {
			test.Rows = append(test.Rows, operatortest.Row{Values: []any{1}, At: middle.UnixMicro() + rng.Int64N(2*calendar.Day) - calendar.Day})
		}
		for hour := -72; hour < 72; hour += c.hours {
			wall := middle.Add(time.Duration(hour) * time.Hour)
			start, end, n := reach(wall), reach(wall.AddDate(0, 0, 1)), 0
			for _, row := range test.Rows {
				if start <= row.At && row.At < end {
					n++
				}
			}
			if n > 0 {
				test.Want = append(test.Want, fmt.Sprintf("%d %d %d @%d", start, end, n, end-1))
			}
		}
		operatortest.Test(t, test)
	}
}

// localResults collects the bounds and counts of windows, in hours since 1970.
type localResults struct {
	operators.Output
	rows []string
}

func (r *localResults) Emit(b *columnar.Batch) error {
	for i := range b.Selected() {
		at := func(column int) int64 { return columnar.Int64s(b.Cols[column])[i] }
		r.rows = append(r.rows, fmt.Sprintf("%d-%d: %d", at(0)/calendar.Hour, at(1)/calendar.Hour, at(2)))
	}
	if len(r.rows) > 1000 {
		return fmt.Errorf("the results do not end: %v", r.rows[:50])
	}
	return nil
}

// TestWindowsOpenAcrossNewZoneData: an open window keeps its date and its rows, and ends where the
// new data say. Here they move midnight from 08:00 to 06:00 UTC, which the watermark has passed.
func TestWindowsOpenAcrossNewZoneData(t *testing.T) {
	schema := operatortest.Schema(t, "n: int64")
	for _, c := range []struct {
		kind   string
		length any
		want   []string // among the results after the change
	}{
		{"tumbling", "1d", []string{"6-30: 2", "30-54: 1"}},
		{"hopping", operatortest.Config{"size": "2d", "slide": "1d"}, []string{"-18-30: 2", "6-54: 3", "30-78: 1"}},
		{"cumulative", operatortest.Config{"size": "1d", "step": "1h"}, []string{"6-30: 2", "30-54: 1"}},
	} {
		plan := func(zone string) *operators.Plan {
			return operatortest.Case{Spec: aggregateSpec, Schema: schema, Config: operatortest.Config{
				"window": operatortest.Config{c.kind: c.length, "zone": zone}, "compute": operatortest.Map{{"n", "count()"}}}}.Plan(t)
		}
		run, out := newSlidingRun(t, plan("Etc/GMT+8")), &localResults{}
		step := func(watermark int64, hours ...int64) {
			for _, hour := range hours {
				b := &columnar.Batch{Schema: schema, Cols: []arrow.Array{columnar.NullArray(schema.Columns[0].Type, 1)}, Rows: 1,
					EventTime: []int64{hour * calendar.Hour}, Keys: &columnar.Keys{}}
				new(columnar.KeyEncoder).Encode(b, nil, 4, b.Keys)
				run.process(b)
			}
			if err := run.op.Watermark(watermark*calendar.Hour, out); err != nil {
				t.Fatalf("%s: %v", c.kind, err)
			}
		}
		step(31, 10, 30)
		out.rows = nil
		run.start(plan("Etc/GMT+6"))
		step(100, 31)
		run.end()
		for _, want := range c.want {
			if !slices.Contains(out.rows, want) {
				t.Errorf("%s: no result %s in %v", c.kind, want, out.rows)
			}
		}
	}
}
