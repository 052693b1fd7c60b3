package cli

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// "division by zero" named the expression, but not which of 142 groups, nor a way on.
func TestFailedResultNamesItsGroup(t *testing.T) {
	t.Parallel()
	trips := file(t, "trips.csv", "zone,tip,fare,n,at\nMidtown,2,10,1,2026-01-01\nHarbour,0,0,9223372036854775807,2026-01-01\nHarbour,0,0,1,2026-01-01\nNext day,1,1,1,2026-01-02\n")
	cases := []struct{ window, value, want string }{
		{"", "sum(tip) / sum(fare)", `for zone "Harbour": `},
		{"", "sum(n)", `for zone "Harbour": `},
		{"window: {tumbling: 1h},", "sum(tip) / sum(fare)", `for zone "Harbour", window_start 2026-01-01T00:00:00Z: `},
		{"window: {tumbling: 1h},", "sum(n)", `for zone "Harbour", window_start 2026-01-01T00:00:00Z: `},
		{"window: {tumbling: 1h}, emit: on_change,", "sum(n)", `for zone "Harbour", window_start 2026-01-01T00:00:00Z: `},
		{"window: {last: 1h},", "sum(tip) / sum(fare)", `for zone "Harbour": `},
	}
	for _, c := range cases[:testseed.Size(1, len(cases))] {
		run := func(value, moreSinks string) outcome {
			path := file(t, "p.yaml", fmt.Sprintf(`pipeline: p
sources: {trips: {file: %q, format: csv, schema: {zone: string, tip: decimal(2), fare: decimal(2), n: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}}
operators: {tips: {from: trips, aggregate: {by: [zone], %s compute: {x: %q}}}}
sinks: {out: {from: tips, stdout: {}, format: json}, %s}
`, trips, c.window, value, moreSinks))
			return millrace(t, "", "run", path, "--data", filepath.Join(t.TempDir(), "data"), "--listen", "none", "--sync", "os")
		}
		run(c.value, "").want(t, 1, c.want, "try(...)")
		run("try("+c.value+")", "").want(t, 0, `"x":null`)
		run(c.value, "bad: {from: errors, stdout: {}, format: json}").want(t, 0, "Midtown", `for zone \"Harbour\"`)
	}
}
