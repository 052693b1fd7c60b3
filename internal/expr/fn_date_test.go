package expr

import (
	"testing"

	"github.com/millrace/millrace/internal/text/calendar"
)

func TestDates(t *testing.T) {
	berlin, err := calendar.Zone("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	runSemantics(t, "testdata/dates.txt", Options{Zone: berlin})

	// State must be rebuilt for another zone only if a date meets a timestamp.
	schema := mustSchema(t, "d date", "at timestamp")
	for text, zoned := range map[string]bool{
		`year(add_months(truncate(d + 1, "1mo"), 1))`: false, `format_time(d, "%F")`: false, `d < "2026-01-01"`: false, `date(at, "UTC")`: false,
		`timestamp(d)`: true, `date(at)`: true, `d < at`: true, `at - d`: true, `d + duration("1h")`: true, `at < date("2026-01-01")`: true,
	} {
		if p, err := Compile(text, schema, Options{Zone: berlin}); err != nil || (p.Zone() != "") != zoned {
			t.Errorf("%s must depend on the zone: %v; the error is %v", text, zoned, err)
		}
	}
}
