package cli

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// A file that was sorted by shop lost most rows, because windows closed on a guess. Corrected windows must give the
// results of final windows that wait for every row, also across the changes of a zone's clock.
func TestCorrectedWindowsEqualFinalOnes(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	rows := "shop,v,window_start,at\n"
	for range 600 {
		day := []time.Time{time.Date(2025, 3, 29, 0, 0, 0, 0, time.UTC), time.Date(2025, 10, 25, 0, 0, 0, 0, time.UTC)}[rng.IntN(2)]
		rows += fmt.Sprintf("s%d,%d,%d,%s\n", rng.IntN(3), rng.IntN(20), rng.IntN(5), day.Add(time.Duration(rng.IntN(3*24*60))*time.Minute).Format(time.RFC3339))
	}
	sales := file(t, "sales.csv", rows)
	const calls = `compute: {n: count(), mean: 'sum(v) / count()', kinds: count_distinct(v), odd: 'count_distinct(v) where v % 2 == 1', first: first(v), ` +
		`mid: 'exact_percentile(v, 50)', high: p90(v), name: max(shop), all: collect_distinct(v), other: sum(window_start)}`
	operators := []string{
		"{from: sales, aggregate: {by: shop, window: {hopping: {size: 1d, slide: 1h}}, " + calls + "}}",
		"{from: sales, aggregate: {by: shop, window: {session: 90m, longest: 36500d}, " + calls + "}}",
		"{from: sales, aggregate: {by: {half: v % 2}, window: {tumbling: 1d, offset: 6h}, " + calls + "}}",
		"{from: sales, aggregate: {window: {tumbling: 8h, zone: Europe/Berlin}, " + calls + "}}",
		"{from: sales, aggregate: {by: [shop, v], window: {hopping: {size: 3h, slide: 1h}}, compute: {n: count()}}}",
		"{from: sales, aggregate: {window: {hopping: {size: 3mo, slide: 1mo}}, " + calls + "}}",
		"{from: sales, aggregate: {by: {half: v % 2}, window: {session: 20m}, " + calls + "}}",
		`{sql: "SELECT shop, window_start, count(*) AS n FROM tumble(sales, at, INTERVAL '1 hour') GROUP BY shop, window_start"}`,
		`{sql: "SELECT window_start, window_end, sum(v) AS n FROM hop(sales, at, INTERVAL '1 hour', INTERVAL '2 hours') GROUP BY 1, 2"}`,
		`{sql: "SELECT shop, window_start, window_end, sum(v) AS n FROM session(sales, at, INTERVAL '1 hour') GROUP BY 1, 2, 3"}`,
	}
	for _, operator := range operators[:testseed.Size(3, len(operators))] {
		run := func(eventTime string) []string {
			out := filepath.Join(t.TempDir(), "out.jsonl")
			path := file(t, "p.yaml", fmt.Sprintf(`pipeline: p
zone: Europe/Berlin
sources: {sales: {file: %q, schema: {shop: string, v: int64, window_start: int64, at: timestamp}, event_time: %s}}
operators: {w: %s}
sinks: {out: {from: w, file: %q}}
`, sales, eventTime, operator, out))
			millrace(t, "", "run", path, "--listen", "none").want(t, 0)
			text, err := os.ReadFile(out)
			if err != nil {
				t.Fatal(err)
			}
			return slices.Sorted(strings.Lines(string(text)))
		}
		if corrected, final := run("at"), run("{field: at, out_of_order: 365d}"); len(final) == 0 || !slices.Equal(corrected, final) {
			t.Errorf("%s:\ncorrected %s\nfinal %s", operator, corrected, final)
		}
	}
}

// A file that grew between two runs left a day in the output twice, and nothing marked the outdated row.
func TestFileSinkOfCorrectedWindowsCannotResume(t *testing.T) {
	sales := file(t, "sales.csv", "at\n2025-03-02T10:00:00Z\n")
	run := func(eventTime, emit string) outcome {
		dir := t.TempDir()
		path := file(t, "p.yaml", fmt.Sprintf(`pipeline: p
sources: {sales: {file: %q, schema: {at: timestamp}, event_time: %s}}
operators: {days: {from: sales, aggregate: {window: {tumbling: 1d}, compute: {n: count()}%s}}}
sinks: {out: {from: days, file: %q}}
`, sales, eventTime, emit, filepath.Join(dir, "out.jsonl")))
		return millrace(t, "", "run", path, "--data", filepath.Join(dir, "data"), "--listen", "none", "--sync", "os")
	}
	run("at", "").want(t, 2, "cannot take a row back", "event_time: {field: at, out_of_order: 5s}", "emit: on_change", "without --data")
	run("{field: at, out_of_order: 5s}", "").want(t, 0)
	run("at", ", emit: on_change").want(t, 0)
}

// When its windows became a table, a total behind them was refused for a gap, although no input was gone.
func TestRemovingTheBoundRebuildsATotalOfWindows(t *testing.T) {
	sales, data := file(t, "sales.csv", "at\n2025-03-02T10:00:00Z\n2025-03-05T10:00:00Z\n2025-03-02T11:00:00Z\n"), t.TempDir()
	run := func(eventTime string, flags ...string) outcome {
		path := file(t, "p.yaml", fmt.Sprintf(`pipeline: p
sources: {sales: {file: %q, schema: {at: timestamp}, event_time: %s}}
operators:
  days: {from: sales, aggregate: {window: {tumbling: 1d}, compute: {n: count()}}}
  total: {from: days, aggregate: {compute: {n: sum(n)}}}
sinks: {out: {from: total, stdout: {}, format: json}}
`, sales, eventTime))
		return millrace(t, "", append([]string{"run", path, "--data", data, "--listen", "none", "--sync", "os"}, flags...)...)
	}
	run("{field: at, out_of_order: 0s}").want(t, 0, `"n":2`)
	run("at").want(t, 1, "its windows were final")
	run("at", "--rebuild-state", "all", "--drop-state", "out").want(t, 0, `"n":3`)
}
