package cli

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const hourlyChanges = `operators:
  hours: {from: sales, aggregate: {window: {tumbling: 1h}, compute: {total: sum(amount)}}}
  latest: {from: hours, table: window_start}
  small: {from: latest, filter: total < 2}
  moves: {from: latest, changes: {}}
  small_moves: {from: small, changes: {}}
  short: {from: moves, map: {change: change, total: total}}
  small_short: {from: small_moves, map: {change: change, total: total}}
  sum: {from: moves, aggregate: {compute: {total: sum(total)}}}
sinks:
  all: {from: short, file: DIR/all, format: {csv: {header: false}}}
  few: {from: small_short, file: DIR/few, format: {csv: {header: false}}}
  summed: {from: sum, file: DIR/sum, format: csv}
`

func (j editedJob) wantLines(name string, want ...string) {
	j.t.Helper()
	text, err := os.ReadFile(j.path(name))
	if !os.IsNotExist(err) {
		j.must(err)
	}
	if got := strings.Fields(string(text)); !slices.Equal(got, want) {
		j.t.Errorf("%s holds %v, want %v", name, got, want)
	}
}

// TestChangesOfGrowingInput: each run inserted the open window's row again, and a row that had left
// the table was never deleted.
func TestChangesOfGrowingInput(t *testing.T) {
	testseed.Slow(t)
	j := newEditedJob(t)
	var sales []string
	for _, step := range []struct {
		sale, sum string
		all, few  []string
	}{
		{"a,1,2026-01-01 00:00", "1", nil, nil},
		{"a,3,2026-01-01 00:01", "4", nil, nil},
		{"a,-3,2026-01-01 00:02", "1", nil, nil},
		{"a,1,2026-01-01 03:00", "2", []string{"insert,1"}, []string{"insert,1"}},
		{"a,6,2026-01-01 03:01", "8", []string{"insert,1"}, []string{"insert,1"}},
		{"a,9,2026-01-01 05:00", "17", []string{"insert,1", "insert,7"}, []string{"insert,1"}},
	} {
		sales = append(sales, step.sale)
		j.write("sales.csv", sales...)
		run := j.do("run", hourlyChanges)
		if run.want(t, exitOK, "are held back"); strings.Contains(run.stderr, "outdated") {
			t.Errorf("after %s: %s", step.sale, run.stderr)
		}
		j.wantLines("all", step.all...)
		j.wantLines("few", step.few...)
		j.wantTable("sum", 0, step.sum)
	}
}

// TestChangesWithoutData: no run can follow, so nothing is held back.
func TestChangesWithoutData(t *testing.T) {
	j := newEditedJob(t, "a,4,2026-01-01 00:00")
	millrace(t, "", "run", j.version(strings.ReplaceAll(hourlyChanges, "DIR", j.dir)), "--listen", "none", "--admin-listen", "none").want(t, exitOK)
	j.wantLines("all", "insert,4")
}
