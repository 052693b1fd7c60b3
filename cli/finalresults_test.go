package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const tillSales = `pipeline: tills
sources:
  sales: {file: "DIR/*.log", format: json, schema: {amount: int64, at: timestamp}, event_time: {field: at, out_of_order: 1m}}
operators:
COMPUTE
sinks:
  out: {from: result, stdout: {}, format: lines}
`

const (
	hourlySums = `  hourly: {from: sales, aggregate: {window: {tumbling: 1h, lateness: 1m}, compute: {n: sum(amount)}}}
  result: {from: hourly, map: {n: string(n)}}`
	sumChanges = `  hourly: {from: sales, aggregate: {window: {tumbling: 1h}, compute: {n: sum(amount)}}}
  latest: {from: hourly, table: {key: window_start}}
  news: {from: latest, changes: {}}
  result: {from: news, map: {n: string(n)}}`
)

func newTills(t *testing.T) changingJob {
	t.Parallel()
	return changingJob{t, t.TempDir(), tillSales}
}

// runLate is like run, and also checks the number of late rows.
func (j changingJob) runLate(operators, late, want string, flags ...string) outcome {
	j.t.Helper()
	o := millrace(j.t, "", append([]string{"run", j.version(operators), "--data", j.path("data"), "--listen", "none", "--admin-listen", "none"}, flags...)...)
	o.want(j.t, exitOK, ", "+late+" late,")
	if got := strings.Join(slices.Sorted(strings.FieldsSeq(o.stdout)), " "); got != want {
		j.t.Fatalf("the run prints %q, want %q\n%s", got, want, o.stderr)
	}
	return o
}

// rewindAsAdvised runs the one rewind that a run has named.
func (j changingJob) rewindAsAdvised(o outcome) {
	j.t.Helper()
	advice := regexp.MustCompile("`millrace (pipeline rewind [^`]*)`").FindAllStringSubmatch(o.stderr, -1)
	if len(advice) != 1 {
		j.t.Fatalf("the run names %d rewinds:\n%s", len(advice), o.stderr)
	}
	millrace(j.t, "", append(strings.Fields(advice[0][1]), "--data", j.path("data"), "--yes")...).want(j.t, exitOK)
}

// A second till's file replaced the final total of an hour with its own row, and nothing was late.
func TestNewFileLeavesFinalResults(t *testing.T) {
	j := newTills(t)
	j.write("a.log", saleAt("09:10", 400), saleAt("09:40", 600), saleAt("10:20", 70))
	j.runLate(hourlySums, "0", "1000")
	j.write("a.log", saleAt("09:10", 400), saleAt("09:40", 600), saleAt("10:20", 70), saleAt("12:00", 1))
	j.write("b.log", saleAt("09:30", 5), saleAt("10:05", 30), saleAt("12:00", 2))
	o := j.runLate(hourlySums, "1", "100")
	o.want(t, exitOK, "b.log")
	status := []string{"pipeline", "status", "tills", "--data", j.path("data")}
	millrace(t, "", status...).want(t, exitOK, "the results lack 1 row")
	j.rewindAsAdvised(o)
	j.runLate(hourlySums, "0", "100 1005")
	if o := millrace(t, "", status...); o.status != exitOK || strings.Contains(o.stdout, "lack") {
		t.Errorf("after the rewind the status is:\n%s", o.stdout)
	}
}

// Late rows made the user raise lateness, and the next row for a final hour was written as all of that hour.
func TestLongerWaitLeavesFinalResults(t *testing.T) {
	testseed.Slow(t)
	inFront := "  once: {from: sales, dedup: {by: [amount], within: 1m, lateness: 2h}}\n" + strings.Replace(hourlySums, "from: sales", "from: once", 1)
	for name, edited := range map[string]string{"lateness": strings.Replace(hourlySums, "1m", "2h", 1), "a dedup in front": inFront} {
		t.Run(name, func(t *testing.T) {
			j, sales := newTills(t), []string{saleAt("09:10", 400), saleAt("09:40", 600), saleAt("10:20", 70)}
			j.write("a.log", sales...)
			j.runLate(hourlySums, "0", "1000")
			j.write("a.log", append(sales, saleAt("09:55", 5), saleAt("14:00", 30))...)
			j.rewindAsAdvised(j.runLate(edited, "1", "70"))
			j.runLate(edited, "0", "1005 70")
		})
	}
}

// A window that a rebuild has widened, or opened again, takes rows from before what was final.
func TestRebuildOpensWindows(t *testing.T) {
	for name, c := range map[string]struct{ edited, want string }{
		"wider": {strings.Replace(hourlySums, "1h", "1d", 1), "1075"},
		"behind rows that wait": {
			"  once: {from: sales, dedup: {by: [amount], within: 1m, lateness: 50m}}\n" + strings.NewReplacer("from: sales", "from: once", "sum(amount)", "sum(amount + 0)").Replace(hourlySums),
			"1005 70",
		},
	} {
		t.Run(name, func(t *testing.T) {
			j, sales := newTills(t), []string{saleAt("09:10", 400), saleAt("09:40", 600), saleAt("10:20", 70)}
			j.write("a.log", sales...)
			j.runLate(hourlySums, "0", "1000")
			j.write("a.log", append(sales, saleAt("09:55", 5), strings.Replace(saleAt("03:00", 1), "01T", "02T", 1))...)
			j.runLate(c.edited, "0", c.want, "--rebuild-state", "all")
		})
	}
}

// The first day's file held all windows open, so the sink of their changes stayed empty.
func TestSupersededFiles(t *testing.T) {
	t.Run("one after another", func(t *testing.T) {
		testseed.Slow(t)
		j := newTills(t)
		j.must(os.WriteFile(j.path("0.log"), nil, 0o644))
		j.write("1.log", saleAt("01:10", 1))
		j.runLate(sumChanges, "0", "")
		j.write("2.log", saleAt("02:10", 2))
		j.runLate(sumChanges, "0", "1")
		j.write("2.log", saleAt("02:10", 2), saleAt("03:10", 3))
		j.runLate(sumChanges, "0", "2")
		j.write("2.log", saleAt("02:10", 2), saleAt("03:10", 3), saleAt("03:20", 30))
		j.write("3.log", saleAt("04:10", 4))
		j.runLate(sumChanges, "0", "") // the second has grown
		j.runLate(sumChanges, "0", "33")
		j.write("1.log", saleAt("01:10", 1), saleAt("01:20", 10))
		j.runLate(sumChanges, "1", "")
	})
	t.Run("side by side", func(t *testing.T) {
		j := newTills(t)
		j.write("a.log", saleAt("01:30", 1))
		j.runLate(sumChanges, "0", "")
		j.write("b.log", saleAt("01:10", 10), saleAt("05:10", 5))
		j.runLate(sumChanges, "0", "")
		j.write("a.log", saleAt("01:30", 1), saleAt("01:40", 100), saleAt("02:10", 2))
		j.runLate(sumChanges, "0", "111")
	})
	t.Run("the successor is deleted", func(t *testing.T) {
		testseed.Slow(t)
		j := newTills(t)
		j.write("1.log", saleAt("01:10", 1))
		j.runLate(sumChanges, "0", "")
		j.write("2.log", saleAt("02:10", 2))
		j.runLate(sumChanges, "0", "1")
		j.must(os.Remove(j.path("2.log")))
		j.runLate(sumChanges, "0", "")
		j.write("3.log", saleAt("02:20", 20), saleAt("03:10", 3))
		j.runLate(sumChanges, "0", "22")
	})
}

// Beside a source that never ends, the end of the files closes their windows for good. Later rows opened them again.
func TestFilesBesideATopic(t *testing.T) {
	t.Parallel()
	j := changingJob{t, t.TempDir(), `pipeline: tills
sources:
  sales: {file: "DIR/*.log", format: json, schema: {amount: int64, at: timestamp}, event_time: {field: at, out_of_order: 1m}}
  other: {topic: other, schema: {amount: int64}}
operators:
  hourly: {from: sales, aggregate: {window: {tumbling: 1h, lateness: 2h}, emit: COMPUTE, compute: {n: sum(amount)}}}
sinks:
  out: {from: hourly, stdout: {}, format: json}
  late: {from: hourly.late, file: DIR/late.json}
  copy: {from: other, topic: copy}
`}
	for _, emit := range []string{"on_close", "on_change"} {
		j.dir = t.TempDir()
		runUntil := func(done func(*background) bool) string {
			b := start(t, "run", j.version(emit), "--data", j.path("data"), "--listen", "none", "--admin-listen", "none")
			b.waitFor(t, "results or late rows", func() bool { return done(b) })
			b.stop(t)
			return b.stdout.String()
		}
		j.write("a.log", saleAt("09:10", 400), saleAt("09:40", 600))
		runUntil(func(b *background) bool {
			return strings.Contains(b.stdout.String(), `"n":1000}`) || strings.Contains(b.stdout.String(), `"final":true`)
		})
		j.write("a.log", saleAt("09:10", 400), saleAt("09:40", 600), saleAt("09:50", 5))
		j.write("b.log", saleAt("09:30", 7))
		if got := runUntil(func(b *background) bool {
			late, _ := os.ReadFile(j.path("late.json"))
			return strings.Count(string(late), "\n") == 2 || b.stdout.String() != ""
		}); got != "" {
			t.Errorf("with %s, the hour is written again: %s", emit, got)
		}
	}
}

// What a release has made final stays so.
func TestReleasedResultsStayFinal(t *testing.T) {
	for _, release := range stateReleases(t) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			j := changingJob{t: t, dir: t.TempDir()}
			unpack(t, filepath.Join(release, "ended.tar.gz"), j.dir)
			t.Chdir(j.dir)
			text, err := os.ReadFile(filepath.Join(release, "ended.yaml"))
			j.must(err)
			j.write("ended.yaml", strings.ReplaceAll(string(text), "lateness: 1m", "lateness: 1h"))
			clicks := strings.Join(shopInput(0)["clicks"], "")
			j.write("clicks.jsonl", clicks+`{"id": 0, "ad": "new", "user": "u0", "price": 1, "at": 1767225660000}`)
			before := slices.Concat(csvRows(t, "tumbling.csv"), csvRows(t, "sessions.csv"), csvRows(t, "once.csv"))
			millrace(t, "", "run", "ended.yaml", "--data", "data", "--listen", "none", "--sync", "os").want(t, 0, "pipeline rewind")
			if added := surplus(slices.Concat(csvRows(t, "tumbling.csv"), csvRows(t, "sessions.csv"), csvRows(t, "once.csv")), before); len(added) > 0 {
				t.Errorf("a row of the second minute adds %q", added)
			}
		})
	}
}

// A stream was joined with its own total and summed. Two runs gave 13, one run 21, and nothing said so.
func TestLookupInOwnAggregate(t *testing.T) {
	const rest = `
  total: {from: FROM, aggregate: {compute: {all: sum(amount)}}}
  both: {from: {left: FROM, right: total}, join: {on: []}}
  sum: {from: both, aggregate: {compute: {n: sum(all)}}}
  news: {from: sum, changes: {}}
  result: {from: news, map: {n: string(n)}}`
	j := newTills(t)
	millrace(t, "", "lint", j.version(strings.ReplaceAll(rest, "FROM", "sales"))).want(t, exitOK, "[own-table]", "add regular: true")
	advised := strings.NewReplacer("FROM", "sales", "on: []", "on: [], regular: true").Replace(rest)
	j.write("a.log", saleAt("09:10", 1), saleAt("09:20", 2))
	j.runLate(advised, "0", "6")
	j.write("a.log", saleAt("09:10", 1), saleAt("09:20", 2), saleAt("09:30", 4))
	j.runLate(advised, "0", "21")
}
