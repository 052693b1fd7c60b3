package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestQueriesOfAReleaseResume: the release was killed with the parts of queries in its state. Some of their input is
// gone, so a query that is lowered to other parts today cannot give these results.
func TestQueriesOfAReleaseResume(t *testing.T) {
	t.Parallel()
	for _, archive := range stateArchives(t, "sql") {
		fromCheckpointAndChangelog(t, archive, func(t *testing.T, dir string) *background {
			pipeline, addr := filepath.Join(filepath.Dir(archive), "sql.yaml"), ownAddress(t)
			run := func(pipeline string) *background {
				b := start(t, "run", pipeline, "--data", filepath.Join(dir, "data"), "--listen", addr, "--verbose")
				b.until(t, "running sql")
				return b
			}
			want, err := os.ReadFile(filepath.Join(filepath.Dir(archive), "sql.want"))
			if err != nil {
				t.Fatal(err)
			}
			b := run(pipeline)
			if got := finishSQL(t, b, addr, dir); got != string(want) {
				t.Errorf("the results are\n%s\nwant\n%s", got, want)
			}
			const warning = "query subtotals has taken an int64 for an integer"
			tookIntegers := slices.Contains([]string{"a31245e9", "v0.1.0"}, filepath.Base(filepath.Dir(archive)))
			if warned := strings.Contains(b.stderr.String(), warning); warned != tookIntegers {
				t.Errorf("a warning of other types: %t\n%s", warned, b.stderr.String())
			}

			shortened := run(editedFile(t, pipeline, "36500 days", "1 day"))
			defer shortened.stop(t)
			shortened.waitFor(t, "the release's rows to leave", func() bool { return len(currentRows(t, addr, "table.recent")) == 0 })
			return b
		})
	}
}

// finishSQL feeds the last third of the input, stops the run, and returns the rows of all sinks.
func finishSQL(t *testing.T, b *background, addr, dir string) string {
	t.Helper()
	feedJoins(t, b, addr, "sql", 2)
	b.waitFor(t, "the window to close", func() bool { return len(currentRows(t, addr, "stream.hourly")) > 0 })
	if status := b.stop(t); status != 0 {
		t.Fatalf("it ended with status %d:\n%s", status, b.stderr.String())
	}
	addr, node := server(t, filepath.Join(dir, "data"))
	defer node.stop(t)
	results := map[string][]string{}
	for _, topic := range strings.Fields(millrace(t, "", "topic", "list", "--brokers", addr).stdout) {
		if strings.HasPrefix(topic, "stream.") || strings.HasPrefix(topic, "table.") {
			results[topic] = currentRows(t, addr, topic)
		}
	}
	return joinSections(results)
}
