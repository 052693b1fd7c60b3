package expr

import (
	"fmt"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// format_time reuses the text of the previous row, but not across a change of what the layout shows.
func TestFormatTimeOfCloseRows(t *testing.T) {
	r := newRand(t)
	schema := mustSchema(t, "at timestamp(us)")
	times := columnar.NewBuffer(schema.Columns[0].Type, 0)
	for _, change := range []time.Time{time.Date(2026, 10, 25, 1, 0, 0, 0, time.UTC), time.Date(2026, 4, 4, 15, 0, 0, 0, time.UTC), time.Unix(0, 0)} {
		for range 200 {
			times.AppendInt64(change.UnixMicro() + (r.Int63n(4*usPerDay)-2*usPerDay)>>r.Intn(30))
		}
	}
	b := &columnar.Batch{Schema: schema, Rows: times.Len(), Cols: []arrow.Array{times.Array()}}
	for _, name := range []string{"UTC", "Europe/Berlin", "Australia/Lord_Howe"} {
		zone, err := calendar.Zone(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, layout := range []string{"2006-01", "Mon 002", "Jan 2 -0700", "Jan 2 MST", "2 PM", "3", "15:04", "04", "05", time.RFC3339, time.RFC3339Nano, "05.0", "2 .000"} {
			p, err := Compile(fmt.Sprintf("format_time(at, %q, %q)", layout, name), schema, Options{})
			if err != nil {
				t.Fatal(err)
			}
			texts, _, _ := p.New().Run(b)
			for i, at := range times.I64 {
				if got, want := texts.(*array.String).Value(i), time.UnixMicro(at).In(zone).Format(layout); got != want {
					t.Fatalf("%s of %d: %q, want %q", p.Text(), at, got, want)
				}
			}
		}
	}
}
