package builtin

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/operators/operatortest"
)

// TestTruncateAgreesWithWindows: truncate refused hours with a zone, though windows follow the zone's clock.
func TestTruncateAgreesWithWindows(t *testing.T) {
	for _, c := range []struct{ length, zone, from string }{
		{"1h", "Asia/Kolkata", "2026-01-02"}, {"8h", "Europe/Berlin", "2026-03-28"}, {"8h", "Europe/Berlin", "2026-10-24"},
		{"1h", "Europe/Berlin", "2026-10-24"}, {"1h", "Australia/Lord_Howe", "2026-04-04"}, {"7h", "UTC", "2026-01-02"},
	} {
		from, err := time.Parse(time.DateOnly, c.from)
		if err != nil {
			t.Fatal(err)
		}
		truncated := fmt.Sprintf("truncate(at, %q, %q)", c.length, c.zone)
		test := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "at: timestamp(us)"), Config: operatortest.Config{
			"window":  operatortest.Config{"tumbling": c.length, "zone": c.zone},
			"compute": operatortest.Map{{"low", "min(" + truncated + ")"}, {"high", "max(" + truncated + ")"}}}}
		for i := range 200 {
			at := from.Add(time.Duration(i) * 15 * time.Minute).UnixMicro()
			test.Rows = append(test.Rows, operatortest.Row{Values: []any{at}, At: at})
		}
		windows := operatortest.Run(t, test)
		if len(windows) < 6 {
			t.Errorf("%s: only the windows %q", truncated, windows)
		}
		for _, row := range windows {
			if f := strings.Fields(row); f[2] != f[0] || f[3] != f[0] {
				t.Errorf("%s gives %s to %s in the window from %s", truncated, f[2], f[3], f[0])
			}
		}
	}
}
