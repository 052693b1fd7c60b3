package expr

import (
	"fmt"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// TestZones compares what functions read off the clocks of odd zones with package time,
// by the pipeline's zone and by one that the call names.
func TestZones(t *testing.T) {
	r := newRand(t)
	schema := mustSchema(t, "at timestamp(us)")
	for _, name := range []string{"Australia/Lord_Howe", "America/Sao_Paulo", "Asia/Beirut", "Pacific/Apia", "Asia/Kathmandu", "Europe/Berlin"} {
		zone, err := calendar.Zone(name)
		if err != nil {
			t.Fatal(err)
		}
		times := array.NewTimestampBuilder(memory.DefaultAllocator, arrow.FixedWidthTypes.Timestamp_us.(*arrow.TimestampType))
		for range 400 { // the years 1960 to 2050
			times.Append(arrow.Timestamp((r.Int63n(90*365) - 10*365) * usPerDay / 24 * 23))
		}
		b := &columnar.Batch{Schema: schema, Rows: 400, Cols: []arrow.Array{times.NewArray()}}
		for text, want := range map[string]func(time.Time) any{
			`year(at%s)`: func(at time.Time) any { return at.Year() }, `month(at%s)`: func(at time.Time) any { return int(at.Month()) },
			`day(at%s)`: func(at time.Time) any { return at.Day() }, `hour(at%s)`: func(at time.Time) any { return at.Hour() },
			`minute(at%s)`: func(at time.Time) any { return at.Minute() }, `weekday(at%s)`: func(at time.Time) any { return int(at.Weekday()) },
			`format_time(at, "Jan 2 15:04 -0700"%s)`: func(at time.Time) any { return fmt.Sprintf("%q", at.Format("Jan 2 15:04 -0700")) },
			`format_time(parse_time(format_time(at, "2006-01-02 15:04"%[1]s), "2006-01-02 15:04"%[1]s), "2006-01-02 15:04"%[1]s)`: func(at time.Time) any { return fmt.Sprintf("%q", at.Format("2006-01-02 15:04")) },
			`format_time(truncate(at, "1mo"%[1]s), "2006-01"%[1]s)`:                                                               func(at time.Time) any { return fmt.Sprintf("%q", at.Format("2006-01")) },
		} {
			for argument, opts := range map[string]Options{"": {Zone: zone}, fmt.Sprintf(", %q", name): {}} {
				p, cerr := compile(fmt.Sprintf(text+"%.0[1]s", argument), schema, opts)
				if cerr != nil {
					t.Fatal(cerr)
				}
				if argument == "" && p.Zone() != name || argument != "" && p.Zone() != "" {
					t.Errorf("%s hangs on the zone %q", p.Text(), p.Zone())
				}
				e := p.New()
				checkModes(t, p, e, b)
				got := results(t, p, e, b, p.Mode())
				for i := range b.Rows {
					at := time.UnixMicro(int64(b.Cols[0].(*array.Timestamp).Value(i))).In(zone)
					if got[int32(i)] != fmt.Sprint(want(at)) {
						t.Fatalf("%s of %s is %s, not %v", p.Text(), at, got[int32(i)], want(at))
					}
				}
			}
		}
	}
}
