package expr

import (
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// TestYearRollsOver: in a syslog, January came a year before December. The years must not depend on
// where batches end, or on a restart between them.
func TestYearRollsOver(t *testing.T) {
	schema, err := columnar.ParseSchema("s: string")
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ name, start, lines, years string }{
		{"New Year", "2025", "Dec 31,Jan 1,Jan 2", "2025 2026 2026"},
		{"a line out of order", "2025", "Dec 31,Jan 1,Dec 31,Jan 1", "2025 2026 2025 2026"},
		{"out of order at the start", "2026", "Jan 1,Dec 31,Jan 1", "2026 2025 2026"},
		{"several years", "2026", "Nov 1,Jan 5,Jun 1,Dec 20,Feb 29", "2026 2027 2027 2027 2028"},
		{"a clock that was reset", "2025", "Aug 1,Jan 1,Aug 2", "2025 2025 2025"},
		{"a long pause", "2025", "Jan 5,Dec 1", "2025 2025"},
		{"a file that begins in the next year", `timestamp("2025-11-01")`, "Jan 3,Jan 4", "2026 2026"},
	} {
		p, err := Compile(`parse_time(s, "Jan 2", `+test.start+`, "America/New_York")`, schema, Options{Deterministic: true})
		if err != nil {
			t.Fatal(err)
		}
		lines := strings.Split(test.lines, ",")
		for size := 1; size <= len(lines); size++ {
			var years []string
			latest := columnar.MinTime
			for from := 0; from < len(lines); from += size {
				col := columnar.NewBuffer(schema.Columns[0].Type, size)
				for _, line := range lines[from:min(from+size, len(lines))] {
					col.AppendString(line)
				}
				e := p.New()
				e.Follow(latest)
				times, faults, err := e.Run(&columnar.Batch{Schema: schema, Cols: []arrow.Array{col.Array()}, Rows: col.Len()})
				if err != nil || faults.Len() > 0 {
					t.Fatalf("%s: %v, %v", test.name, err, faults)
				}
				for _, at := range columnar.Int64s(times) {
					latest, years = max(latest, at), append(years, time.UnixMicro(at).UTC().Format("2006"))
				}
			}
			if got := strings.Join(years, " "); got != test.years {
				t.Errorf("%s in batches of %d: %s, want %s", test.name, size, got, test.years)
			}
		}
	}
}
