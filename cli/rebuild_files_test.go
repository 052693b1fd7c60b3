package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// changingJob is a pipeline over the files of a directory (DIR) whose function (COMPUTE) changes.
type changingJob struct {
	t         *testing.T
	dir, text string
}

func (j changingJob) path(name string) string { return filepath.Join(j.dir, name) }

func (j changingJob) must(err error) {
	j.t.Helper()
	if err != nil {
		j.t.Fatal(err)
	}
}

func (j changingJob) write(name string, lines ...string) {
	j.t.Helper()
	j.must(os.WriteFile(j.path(name), []byte(strings.Join(lines, "\n")+"\n"), 0o644))
}

func (j changingJob) version(compute string) string {
	return file(j.t, "p.yaml", strings.NewReplacer("DIR", j.dir, "COMPUTE", compute).Replace(j.text))
}

func (j changingJob) plan(compute string) outcome {
	return millrace(j.t, "", "plan", j.version(compute), "--data", j.path("data"))
}

// run runs a version to its end and compares what it prints, in any order.
func (j changingJob) run(compute string, want ...string) {
	j.t.Helper()
	o := millrace(j.t, "", "run", j.version(compute), "--data", j.path("data"), "--listen", "none", "--admin-listen", "none", "--rebuild-state", "all")
	o.want(j.t, exitOK)
	if got := slices.Sorted(strings.FieldsSeq(o.stdout)); !slices.Equal(got, want) {
		j.t.Fatalf("%s prints %v, want %v", compute, got, want)
	}
}

func saleAt(clock string, amount int) string {
	return fmt.Sprintf(`{"shop":"a","amount":%d,"at":"2026-01-01T%s:00Z"}`, amount, clock)
}

const hourlySales = `pipeline: sales
sources:
  sales: {file: "DIR/*.log", format: json, schema: {amount: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
operators:
  hourly: {from: sales, aggregate: {window: {tumbling: 1h}, compute: {n: COMPUTE}}}
  result: {from: hourly, map: {n: n}}
sinks:
  out: {from: result, stdout: {}, format: json}
`

// TestRebuildFromFiles: the open window gets its rows back from rotated files, including one that
// the pattern no longer finds. The closed window is not written again.
func TestRebuildFromFiles(t *testing.T) {
	t.Parallel()
	j := changingJob{t, t.TempDir(), hourlySales}
	j.write("a.log", saleAt("00:10", 7), saleAt("01:10", 10))
	j.write("b.log", saleAt("01:15", 100))
	j.write("c.log", saleAt("01:15", 5))
	j.run("count()", `{"n":1}`)
	j.must(os.Rename(j.path("a.log"), j.path("a.log.1")))
	j.write("a.log", saleAt("01:20", 1000))
	j.run("count()")

	j.must(os.Rename(j.path("b.log"), j.path("b.done")))
	j.write("d.log", saleAt("01:30", 10000))
	j.must(os.Remove(j.path("c.log")))
	j.plan("sum(amount)").want(t, exitFailed, "sales again, about 4 rows", "missing or rewritten: "+j.path("c.log"), "no longer has about 1 row")
	millrace(t, "", "run", j.version("sum(amount)"), "--data", j.path("data"), "--listen", "none", "--admin-listen", "none", "--rebuild-state", "all", "--accept-gap").
		want(t, exitOK, "lacks 1 open row")
	j.write("e.log", saleAt("03:00", 1)) // supersedes the others
	j.run("sum(amount)", `{"n":11110}`)
	j.run("sum(amount)")

	j.text = strings.Replace(j.text, "DIR/*.log", os.DevNull, 1)
	j.plan("count()").want(t, exitFailed, "to read no input", "source sales cannot be read again", "pipe")
}

func TestRebuildWithReferenceFile(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	j := changingJob{t, t.TempDir(), `pipeline: sales
sources:
  sales: {topic: sales, schema: {shop: string, amount: int64, at: timestamp}, event_time: {field: at, idle: never}}
  shops: {file: DIR/shops.csv, format: csv, schema: {id: string, city: string}, table: {key: id}}
operators:
  joined: {from: {left: sales, right: shops}, join: {on: {left: shop, right: id}}}
  hourly: {from: joined, aggregate: {by: [city], window: {tumbling: 1h}, compute: {n: COMPUTE}}}
  result: {from: hourly, map: {city: city, n: n}}
sinks:
  out: {from: result, stdout: {}, format: json}
`}
	addr := ownAddress(t)
	run := func(compute, want string, sales ...string) {
		t.Helper()
		b := start(t, "run", j.version(compute), "--data", j.path("data"), "--listen", addr, "--admin-listen", "none", "--rebuild-state", "all")
		b.until(t, "running sales")
		millrace(t, strings.Join(sales, "\n")+"\n", "produce", "sales", "--brokers", addr).want(t, exitOK)
		b.untilRows(t)
		if b.stop(t); strings.TrimSpace(b.stdout.String()) != want {
			t.Fatalf("%s prints %s, want %s", compute, b.stdout.String(), want)
		}
	}
	j.write("shops.csv", "id,city", "a,Oslo")
	run("count()", `{"city":"Oslo","n":1}`, saleAt("00:10", 7), saleAt("01:10", 10), saleAt("01:20", 100))
	j.plan("sum(amount)").want(t, exitFailed, "sales again from", "today's answers")
	run("sum(amount)", `{"city":"Oslo","n":1110}`, saleAt("01:30", 1000), saleAt("02:10", 5), saleAt("02:20", 6))

	j.must(os.Remove(j.path("shops.csv"))) // the join's state has the table
	j.plan("min(amount)").want(t, exitFailed, "needs rebuild", "--rebuild-state hourly to read sales again")
	j.write("shops.csv", "id,city", "a,Oslo", "b,Rome")
	run("min(amount)", `{"city":"Oslo","n":5}`, saleAt("03:10", 1))
}

// TestRebuildTotalsOfReferenceFile: totals are rebuilt from the version that was read, which
// the table still holds, because the difference to a newer one is still to come.
func TestRebuildTotalsOfReferenceFile(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	j := changingJob{t, t.TempDir(), `pipeline: staff
sources:
  shops: {file: DIR/shops.csv, format: csv, schema: {id: string, city: string, staff: int64}, table: {key: id}}
operators:
  cities: {from: shops, aggregate: {by: [city], compute: {n: COMPUTE}}}
sinks:
  out: {from: cities, topic: cities}
`}
	j.write("shops.csv", "id,city,staff", "a,Oslo,10")
	j.run("count()")
	j.write("shops.csv", "id,city,staff", "a,Oslo,10", "b,Oslo,100")
	j.plan("sum(staff)").want(t, exitFailed, "needs rebuild", "its tables from their state")
	j.run("sum(staff)")
	j.write("shops.csv", "id,city,staff", "b,Oslo,100", "c,Oslo,1000")
	j.run("sum(staff)")
	addr, _ := server(t, j.path("data"))
	millrace(t, "", "consume", "cities", "--brokers", addr).want(t, exitOK, `"n":110}`, `"n":1100}`)
}

// A rebuild never ended if the edit had added a reference file: no barrier reached that file's table.
func TestRebuildWithNewReferenceFile(t *testing.T) {
	t.Parallel()
	j := changingJob{t, t.TempDir(), `pipeline: staff
sinks:
  out: {from: total, topic: total}
sources:
  shops: {file: DIR/shops.csv, schema: {id: string, staff: int64}, table: {key: id}}
COMPUTE, aggregate: {compute: {n: sum(staff)}}}
`}
	j.write("shops.csv", "id,staff", "a,10")
	j.write("depots.csv", "id,staff", "a,100")
	j.run("operators:\n  total: {from: shops")
	j.run("  depots: {file: " + j.path("depots.csv") + ", schema: {id: string, staff: int64}, table: {key: id}}\noperators:\n  total: {from: [shops, depots]")
	addr, _ := server(t, j.path("data"))
	millrace(t, "", "consume", "total", "--brokers", addr).want(t, exitOK, `"n":110}`)
}

// TestRewindSparesWindowsOfDeletedFiles: the oldest file held all later windows open, so --accept-gap deleted them. And
// once the file was back, the loss never ended.
func TestRewindSparesWindowsOfDeletedFiles(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	j := changingJob{t, t.TempDir(), strings.NewReplacer("{from: result, stdout: {}, format: json}", "{from: hourly, topic: out}", "COMPUTE}", "COMPUTE}, emit: on_change").Replace(hourlySales)}
	data := []string{"--data", j.path("data")}
	rewindAndCount := func(flags ...string) outcome {
		millrace(t, "", slices.Concat([]string{"pipeline", "rewind", j.version("count()"), "--to", "earliest", "--yes"}, data, flags)...).want(t, exitOK)
		j.run("count()")
		addr, node := server(t, j.path("data"))
		defer node.stop(t)
		return millrace(t, "", "query", "sales:out", "--compute", "n: sum(n)", "--brokers", addr)
	}
	j.write("a.log", saleAt("00:10", 1), saleAt("01:10", 1))
	j.write("b.log", saleAt("02:10", 1), saleAt("03:10", 1))
	j.write("c.log", saleAt("04:10", 1), saleAt("05:10", 1))
	j.run("count()")
	j.must(os.Remove(j.path("b.log")))
	spared := rewindAndCount("--accept-gap")
	if spared.want(t, exitOK, `{"n":6}`); strings.Contains(spared.stderr, "incomplete") {
		t.Errorf("all windows are whole, but the query says: %s", spared.stderr)
	}
	j.write("b.log", saleAt("02:10", 1), saleAt("03:10", 1))
	o := rewindAndCount()
	if o.want(t, exitOK, `{"n":6}`); strings.Contains(o.stderr, "incomplete") {
		t.Errorf("the loss has not ended: %s", o.stderr)
	}
}
