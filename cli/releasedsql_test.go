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

			shortened := run(editedFile(t, pipeline, "36500 days", "1 day"))
			defer shortened.stop(t)
			shortened.waitFor(t, "the release's rows to leave", func() bool { return len(currentRows(t, addr, "table.recent")) == 0 })
			return b
		})
	}
}

// TestQueryOfAReleaseKeepsItsIntegers: the release took every int64 for an integer. The quotient is computed behind the
// state, which therefore fits either way.
func TestQueryOfAReleaseKeepsItsIntegers(t *testing.T) {
	t.Parallel()
	dir, addr := t.TempDir(), ownAddress(t)
	archives := stateArchives(t, "sql")
	archive := archives[slices.IndexFunc(archives, func(path string) bool { return strings.Contains(path, "a31245e9") })]
	unpack(t, archive, dir)
	pipeline := editedFile(t, filepath.Join(filepath.Dir(archive), "sql.yaml"), "sum(pages) AS pages", "(2 * sum(pages) + 1) / 2 - sum(pages) AS rest")
	for _, c := range []struct {
		flags []string
		rest  string
	}{{nil, "0"}, {nil, "0"}, {[]string{"--rebuild-state", "narrowed"}, "0.5"}, {nil, "0.5"}} {
		b := start(t, append([]string{"run", pipeline, "--data", filepath.Join(dir, "data"), "--listen", addr, "--verbose"}, c.flags...)...)
		b.until(t, "running sql")
		b.waitFor(t, "a rest of "+c.rest, func() bool {
			return !slices.ContainsFunc(currentRows(t, addr, "table.narrowed"), func(row string) bool { return !strings.Contains(row, `"rest":`+c.rest+"}") })
		})
		b.stop(t)
		if warned := strings.Contains(b.stderr.String(), "run once with --rebuild-state narrowed"); warned != (c.rest == "0") {
			t.Errorf("with %v and a rest of %s, it says:\n%s", c.flags, c.rest, b.stderr.String())
		}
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
