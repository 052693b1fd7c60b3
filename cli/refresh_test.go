package cli

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// editedJob runs versions of a pipeline over sales.csv on one data directory. In a version, DIR
// stands for the job's directory.
type editedJob struct{ changingJob }

func newEditedJob(t *testing.T, sales ...string) editedJob {
	t.Parallel()
	j := editedJob{changingJob{t, t.TempDir(), `pipeline: shop
options: {state_partitions: 4}
sources:
  sales: {file: DIR/sales.csv, format: {csv: {header: false}}, schema: {shop: string, amount: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
COMPUTE`}}
	j.write("sales.csv", sales...)
	return j
}

func (j editedJob) do(command, version string, flags ...string) outcome {
	args := []string{command, j.version(strings.ReplaceAll(version, "DIR", j.dir)), "--data", j.path("data")}
	if command == "run" {
		args = append(args, "--listen", "none", "--admin-listen", "none", "--sync", "os")
	}
	return millrace(j.t, "", append(args, flags...)...)
}

// wantTable checks the rows that are left after all changes in a CSV file, whose key has so many columns.
func (j editedJob) wantTable(name string, keyColumns int, want ...string) {
	j.t.Helper()
	text, err := os.ReadFile(j.path(name))
	j.must(err)
	rows := map[string]string{}
	for line := range strings.FieldsSeq(string(text)) {
		change, row, _ := strings.Cut(line, ",")
		key := strings.Join(strings.Split(row, ",")[:keyColumns], ",")
		if rows[key] = row; change != "set" {
			delete(rows, key)
		}
	}
	if got := slices.Sorted(maps.Values(rows)); !slices.Equal(got, want) {
		j.t.Errorf("%s holds %v, want %v:\n%s", name, got, want, text)
	}
}

var someSales = []string{"a,20,2026-01-01 10:00", "b,200,2026-01-01 10:10", "c,2,2026-01-01 11:10"}

const totals = "operators:\n  totals: {from: sales, aggregate: {by: [shop], compute: {total: sum(amount)}}}\n"

// TestEditedFilterRefreshesItsSink: rows that a stricter filter no longer passed stayed in the sink,
// and a sink that was added got only the keys that changed later.
func TestEditedFilterRefreshesItsSink(t *testing.T) {
	j := newEditedJob(t, someSales...)
	version := func(filter, more string) string {
		return totals + "  large: {from: totals, filter: " + filter + "}\nsinks:\n  out: {from: large, file: DIR/out, format: csv}\n" + more
	}
	j.do("run", version("total > 10", "")).want(t, exitOK)
	edited := version("total < 100", "  all: {from: totals, file: DIR/all, format: csv}\n")
	j.do("plan", edited).want(t, exitOK, "sink out", "sink all", "refreshed")
	j.do("run", edited).want(t, exitOK)
	j.wantTable("out", 1, "a,20", "c,2")
	j.wantTable("all", 1, "a,20", "b,200", "c,2")

	renamed := strings.NewReplacer("large", "small", "out:", "few:").Replace(edited)
	j.do("run", renamed, "--rebuild-state", "few", "--rebuild-state", "nosuch").want(t, exitOK, "0 out", "few does nothing: it is not needed", "no operator or sink of that name")
}

// TestEveryTableCanBeScanned adds a sink behind each operator that stores a table.
func TestEveryTableCanBeScanned(t *testing.T) {
	j := newEditedJob(t, someSales...)
	const version = totals + `  latest: {from: sales, table: {key: shop, delete: amount == 2}}
  slim: {from: latest, map: {shop: shop, amount: amount}}
  large: {from: totals, filter: total != 20}
  both: {from: {left: slim, right: large}, join: {on: shop, keep: full}}
  best: {from: totals, top: {rows: 2, order: total desc}}
  ranks: {from: best, map: {rank: rank, shop: shop}}
sinks:
  first: {from: both, file: DIR/first, format: csv}
  second: {from: ranks, file: DIR/second, format: csv}
`
	j.do("run", version).want(t, exitOK)
	j.do("run", version+`  slim: {from: slim, file: DIR/slim, format: csv}
  both: {from: both, file: DIR/both, format: csv}
  ranks: {from: ranks, file: DIR/ranks, format: csv}
`).want(t, exitOK)
	j.wantTable("slim", 1, "a,20", "b,200")
	j.wantTable("both", 1, "a,20,", "b,200,200", "c,,2")
	j.wantTable("ranks", 1, "1,b", "2,a")
}

// TestRebuildReadsTheTable: an operator behind a table was rebuilt from the input, and so lacked the
// rows whose input was gone. A file cannot lose its old keys, so it must be new.
func TestRebuildReadsTheTable(t *testing.T) {
	testseed.Slow(t)
	j := newEditedJob(t, someSales...)
	version := func(filter, file string) string {
		return totals + "  large: {from: totals, filter: " + filter + "}\n" +
			"  sum: {from: large, aggregate: {compute: {shops: count()}}}\nsinks:\n  out: {from: sum, format: csv, file: DIR/" + file + "}\n"
	}
	j.do("run", version("total > 10", "out")).want(t, exitOK)
	j.write("sales.csv", "d,7,2026-01-01 12:00")
	j.do("run", version("total > 10", "out"), "--accept-gap").want(t, exitOK)
	for _, command := range []string{"plan", "run"} {
		j.do(command, version("total > 1", "out")).want(t, exitFailed, "--rebuild-state sum", "cannot be rebuilt in place", "a new file")
	}
	j.do("run", version("total > 1", "new"), "--rebuild-state", "sum").want(t, exitOK)
	j.wantTable("new", 0, "4")
	j.do("run", version("total > 1", "out")).want(t, exitFailed, "a sink that was removed", "--drop-state out")
	j.do("run", version("total > 1", "out"), "--drop-state", "out").want(t, exitOK)
	j.wantTable("out", 0, "4")
}

// TestDroppedTableEmptiesItsReaders: they kept counting rows that nothing would retract.
func TestDroppedTableEmptiesItsReaders(t *testing.T) {
	j := newEditedJob(t, someSales...)
	const rest = "  sum: {from: totals, aggregate: {compute: {shops: count()}}}\nsinks:\n  out: {from: sum, format: csv, file: DIR/out}\n"
	j.do("run", totals+rest).want(t, exitOK)
	j.write("sales.csv", append(slices.Clone(someSales), "a,1,2026-01-01 12:00")...)
	j.do("run", strings.Replace(totals, "sum(", "max(", 1)+rest, "--drop-state", "totals").want(t, exitOK)
	j.wantTable("out", 0, "1")
}

// TestSinkOfEarlyResults: the operator forgets closed windows, so only the input has all rows. The
// window that is open at the end of the input is provisional throughout.
func TestSinkOfEarlyResults(t *testing.T) {
	j := newEditedJob(t, someSales...)
	version := func(filter string) string {
		return `operators:
  hourly: {from: sales, aggregate: {window: {tumbling: 1h}, emit: on_change, compute: {total: sum(amount)}}}
  some: {from: hourly, filter: ` + filter + `}
  slim: {from: some, map: {window_start: window_start, total: total}}
sinks:
  out: {from: slim, file: DIR/out, format: csv}
`
	}
	j.do("run", version("total > 100")).want(t, exitOK)
	j.do("run", version("total < 100")).want(t, exitFailed, "hourly does not keep all of its rows", "--rebuild-state out")
	j.write("sales.csv", append(slices.Clone(someSales), "a,1,2026-01-01 11:20")...)
	j.do("run", version("total < 100"), "--rebuild-state", "out").want(t, exitOK)
	j.wantTable("out", 1, "2026-01-01T11:00:00Z,3")
}

// TestGrowingFileBehindTables: a table of windows closed them for good at the end of the first run, so
// the next rows were late. A key that only the first run's last window had must go again.
func TestGrowingFileBehindTables(t *testing.T) {
	j := newEditedJob(t, someSales...)
	const version = `operators:
  hourly: {from: sales, aggregate: {window: {tumbling: 1h}, compute: {total: sum(amount)}}}
  sizes: {from: hourly, aggregate: {by: [total], compute: {hours: count()}}}
sinks:
  hours: {from: hourly, file: DIR/hours, format: csv}
  sizes: {from: sizes, file: DIR/sizes, format: csv}
`
	j.do("run", version).want(t, exitOK)
	j.wantTable("sizes", 1, "2,1", "220,1")
	j.write("sales.csv", append(slices.Clone(someSales), "a,218,2026-01-01 11:20")...)
	j.do("run", version).want(t, exitOK, "0 late", "sink hours lacks 1 open row")
	j.wantTable("sizes", 1, "220,2")
	j.do("run", version).want(t, exitOK, "0 out", "0 epochs")
}

// TestDroppedStateKeepsItsTables: after --drop-state, a join had no table until its file changed, and an
// aggregate retracted rows that it had never counted.
func TestDroppedStateKeepsItsTables(t *testing.T) {
	j := newEditedJob(t, someSales...)
	j.write("shops.csv", "shop,city", "a,Oslo", "b,Rome")
	version := func(bound string) string {
		return strings.ReplaceAll(`  shops: {file: DIR/shops.csv, format: csv, schema: {shop: string, city: string}, table: shop}
`+totals+`  known: {from: shops, filter: city != "BOUND"}
  placed: {from: {left: sales, right: known}, join: {on: shop}}
  cities: {from: placed, aggregate: {by: [city], compute: {total: sum(amount)}}}
  large: {from: totals, filter: total > BOUND}
  sum: {from: large, aggregate: {compute: {total: sum(total)}}}
sinks:
  cities: {from: cities, file: DIR/cities, format: csv}
  sum: {from: sum, file: DIR/sum, format: csv}
`, "BOUND", bound)
	}
	j.do("run", version("100")).want(t, exitOK)
	j.write("sales.csv", append(slices.Clone(someSales), "b,1,2026-01-01 12:00")...)
	j.do("run", version("10"), "--drop-state", "placed", "--drop-state", "sum").want(t, exitOK)
	j.wantTable("cities", 1, "Oslo,20", "Rome,201")
	j.wantTable("sum", 0, "221")
}

// TestEditedDeleteCanBeRebuilt: --rebuild-state said that it was not needed.
func TestEditedDeleteCanBeRebuilt(t *testing.T) {
	j := newEditedJob(t, someSales...)
	version := func(bound, file string) string {
		return "operators:\n  latest: {from: sales, table: {key: shop, delete: amount < " + bound + "}}\n" +
			"  slim: {from: latest, map: {shop: shop}}\nsinks:\n  out: {from: slim, format: csv, file: DIR/" + file + "}\n"
	}
	j.do("run", version("1", "out")).want(t, exitOK)
	j.do("run", version("100", "out")).want(t, exitOK)
	j.do("plan", version("100", "out")).want(t, exitOK, "its expressions have changed", "--rebuild-state latest")
	j.do("run", version("100", "new"), "--rebuild-state", "latest").want(t, exitOK)
	j.wantTable("new", 1, "b")
	j.do("run", version("100", "new"), "--rebuild-state", "latest").want(t, exitOK, "it is not needed")
}

// TestEditedExpireNeedsNoRebuild: plan took expire for an expression, also for the operators behind it.
func TestEditedExpireNeedsNoRebuild(t *testing.T) {
	testseed.Slow(t)
	j := newEditedJob(t, someSales...)
	version := func(expire string) string {
		return strings.ReplaceAll(`operators:
  latest: {from: sales, table: {key: shop, expire: AFTER}}
  totals: {from: sales, aggregate: {by: [shop], compute: {total: sum(amount)}, expire: AFTER}}
  running: {from: sales, aggregate: {by: [shop], window: {last: unlimited}, compute: {total: sum(amount)}, expire: AFTER}}
  most: {from: running, aggregate: {compute: {most: max(total)}}}
sinks:
  a: {from: latest, file: DIR/latest, format: csv}
  b: {from: totals, file: DIR/totals, format: csv}
  c: {from: most, file: DIR/most, format: csv}
`, "AFTER", expire)
	}
	j.do("run", version("never")).want(t, exitOK)
	for _, expire := range []string{"5h", "2h", "never"} {
		plan := j.do("plan", version(expire))
		if plan.want(t, exitOK); strings.Contains(plan.stdout+plan.stderr, "rebuild") {
			t.Errorf("expire: %s:\n%s%s", expire, plan.stdout, plan.stderr)
		}
		j.do("run", version(expire)).want(t, exitOK)
		j.wantTable("totals", 1, "a,20", "b,200", "c,2")
	}
}
