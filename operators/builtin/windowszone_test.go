package builtin

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/text/calendar"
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
		for range testseed.Size(15, 60) {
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
