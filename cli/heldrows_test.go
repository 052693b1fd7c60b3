package cli

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// The first sale has left every operator when the run ends, and the others still wait in it.
var heldSales = []string{"a,1,2026-01-01 08:00", "b,30,2026-01-01 10:00", "c,31,2026-01-01 10:00"}

// holders are the operators that buffer rows, each with the name holder and the input IN.
var holders = map[string]string{
	"dedup":    "{from: IN, dedup: {by: [shop], within: 1m}}",
	"top":      "{from: IN, top: {rows: 5, order: shop, window: {tumbling: 1h}}}",
	"trailing": "{from: IN, aggregate: {by: [shop], window: {last: 1m}, compute: {seen: count()}}}",
	"interval": "{from: {left: IN, right: sales}, join: {on: shop, within: 1m, keep: matched}}",
}

// heldVersion returns a total behind an operator that holds rows, in front of which a set computes price.
func heldVersion(holder, price, compute, sink string) string {
	return fmt.Sprintf(`operators:
  priced: {from: sales, set: {price: '%s'}}
  holder: %s
  total: {from: holder, aggregate: {compute: {%s}}}
sinks:
  out: {from: total, file: DIR/%s.csv, format: {csv: {header: false}}}
`, price, strings.ReplaceAll(holder, "IN", "priced"), compute, sink)
}

// TestEditNeedsMoreOfHeldRows: a sum that was added behind dedup lacked the rows that dedup still held, even
// after a rebuild, since they were stored without its column. If that could not be null, or had another type
// now, every run failed and no flag helped.
func TestEditNeedsMoreOfHeldRows(t *testing.T) {
	for name, holder := range holders {
		for edit, c := range map[string]struct{ price, compute, refusal, want string }{
			"read":    {"decimal(amount, 2)", "n: count(price), sum: sum(amount)", "without the column amount of type int64", "set,4,162"},
			"retyped": {"decimal(amount, 4)", "n: count(price)", "without the column price of type decimal(4)", "set,4"},
		} {
			t.Run(name+"/"+edit, func(t *testing.T) {
				slowUnless(t, name == "dedup" && edit == "read")
				j := newEditedJob(t, heldSales...)
				j.do("run", heldVersion(holder, "decimal(amount, 2)", "n: count(price)", "old")).want(t, exitOK)
				j.write("sales.csv", append(heldSales[:3:3], "d,100,2026-01-01 12:00")...)
				edited := heldVersion(holder, c.price, c.compute, "new")
				j.do("plan", edited).want(t, exitFailed, "needs rebuild", c.refusal, "--rebuild-state holder")
				j.do("run", edited, "--drop-state", "total").want(t, exitFailed, c.refusal)
				j.do("run", edited, "--rebuild-state", "total").want(t, exitOK)
				j.wantLast("new.csv", c.want)
				j.do("run", edited, "--rebuild-state", "total").want(t, exitOK, "it is not needed")
			})
		}
	}
}

// wantLast checks the last line of a file.
func (j editedJob) wantLast(name, want string) {
	j.t.Helper()
	text, err := os.ReadFile(j.path(name))
	j.must(err)
	if !strings.HasSuffix("\n"+string(text), "\n"+want+"\n") {
		j.t.Errorf("%s does not end with %s:\n%s", name, want, text)
	}
}

func TestHeldRowsThatSufficeAreKept(t *testing.T) {
	testseed.Slow(t)
	j := newEditedJob(t, heldSales...)
	version := func(columns string) string {
		return "operators:\n  once: {from: sales, dedup: {by: [shop], within: 1m}}\n  slim: {from: once, map: {" + columns + "}}\n" +
			"sinks:\n  out: {from: slim, file: DIR/out.jsonl}\n"
	}
	j.do("run", version("shop: shop, amount: amount")).want(t, exitOK)
	j.do("run", version("shop: shop")).want(t, exitOK)
	j.do("run", version("shop: shop, amount: amount")).want(t, exitOK) // no row was stored meanwhile

	j.write("sales.csv", append(heldSales[:3:3], "d,100,2026-01-01 12:00")...)
	j.do("run", version("shop: shop")).want(t, exitOK)
	j.do("run", version("shop: shop, amount: amount")).want(t, exitFailed, "--drop-state once")
	j.do("run", version("shop: shop, amount: amount"), "--drop-state", "once").want(t, exitOK, "the state of operator once is lost")
}

// TestAddedOperatorIsRebuiltAtAnyTime: `--rebuild-state all` skipped a count that was added to a stream, and
// after that run its name was "not needed" either.
func TestAddedOperatorIsRebuiltAtAnyTime(t *testing.T) {
	const copied = "sinks:\n  copy: {from: sales, file: DIR/copy.jsonl}\n"
	added := func(sink string) string {
		return "operators:\n  once: {from: sales, dedup: {by: [shop], within: 1m}}\n  total: {from: once, aggregate: {compute: {sum: sum(amount)}}}\n" +
			copied + "  out: {from: total, file: DIR/" + sink + ".csv, format: {csv: {header: false}}}\n"
	}
	for _, name := range []string{"all", "total"} {
		for _, beganEmpty := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", beganEmpty), func(t *testing.T) {
				slowUnless(t, name == "all" && !beganEmpty)
				j := newEditedJob(t, heldSales...)
				j.do("run", copied).want(t, exitOK)
				j.write("sales.csv", append(heldSales[:3:3], "d,100,2026-01-01 12:00")...)
				if beganEmpty {
					j.do("run", added("partial"), "--drop-state", "all").want(t, exitOK)
					j.wantLast("partial.csv", "set,100")
					j.do("plan", added("partial")).want(t, exitOK, "--rebuild-state once")
				}
				j.do("run", added("out"), "--rebuild-state", name).want(t, exitOK)
				j.wantLast("out.csv", "set,162")
				j.do("run", added("out"), "--rebuild-state", name).want(t, exitOK, "it is not needed")
			})
		}
	}
}

// A total that was moved behind an existing dedup counted the rows that the dedup held a second time. Moved the other
// way, it missed them.
func TestMovedReadersCountEachRowOnce(t *testing.T) {
	version := func(total, rows, file string) string {
		return "operators:\n  once: {from: sales, dedup: {by: [shop, amount], within: 1m}}\n  total: {from: " + total + ", aggregate: {compute: {sum: sum(amount)}}}\n" +
			"sinks:\n  unique: {from: once, file: DIR/unique.jsonl}\n  rows: {from: " + rows + ", file: DIR/rows.jsonl}\n" +
			"  out: {from: total, file: DIR/" + file + ", format: {csv: {header: false}}}\n"
	}
	for _, move := range [][3]string{{"sales", "once", "a second time"}, {"once", "sales", "would miss"}} {
		t.Run("to "+move[1], func(t *testing.T) {
			from, to, harm := move[0], move[1], move[2]
			j := newEditedJob(t, heldSales...)
			j.do("run", version(from, from, "old.csv")).want(t, exitOK)
			j.write("sales.csv", append(heldSales[:3:3], "d,100,2026-01-01 12:00")...)
			for _, command := range []string{"plan", "run"} {
				j.do(command, version(to, from, "old.csv")).want(t, exitFailed, harm, "--rebuild-state total")
				j.do(command, version(from, to, "old.csv")).want(t, exitFailed, harm, "--drop-state rows")
			}
			j.do("run", version(to, to, "new.csv"), "--rebuild-state", "total", "--drop-state", "rows").want(t, exitOK)
			j.wantLast("new.csv", "set,162")
			j.do("run", version(to, to, "new.csv")).want(t, exitOK)
		})
	}
}

// TestMissedChangesAreNamed: rebuilding the table in front of `changes` left the totals behind it wrong for
// good, and the run did not say so.
func TestMissedChangesAreNamed(t *testing.T) {
	version := func(sum, filter string) string {
		return `operators:
  totals: {from: sales, aggregate: {by: [shop], compute: {total: '` + sum + `'}}}
  some: {from: totals, filter: ` + filter + `}
  moves: {from: some, changes: {}}
  latest: {from: moves, aggregate: {by: [shop], compute: {n: count()}}}
sinks:
  out: {from: latest, file: DIR/out.jsonl}
`
	}
	for name, c := range map[string]struct {
		edited, cause string
		flags         []string
	}{
		"rebuilt": {version("sum(amount * 2)", "total > 0"), "totals is rebuilt", []string{"--rebuild-state", "totals"}},
		"dropped": {version("sum(amount * 2)", "total > 0"), "totals loses rows", []string{"--drop-state", "totals"}},
		"edited":  {version("sum(amount)", "total > 30"), "the way from totals to it has changed", nil},
	} {
		t.Run(name, func(t *testing.T) {
			slowUnless(t, name == "rebuilt")
			j := newEditedJob(t, heldSales...)
			j.do("run", version("sum(amount)", "total > 0")).want(t, exitOK)
			j.do("run", c.edited, c.flags...).want(t, exitOK, c.cause, "out of step with the table: latest, sink out")
			j.do("plan", c.edited).want(t, exitOK, "it has missed changes from moves")
		})
	}
}

// TestHeldRowsOfARelease: a2684968 recorded nothing about the columns of held rows. The archive has its
// pipeline, its input and the data directory that it left, in which dedup holds two orders without their tips.
func TestHeldRowsOfARelease(t *testing.T) {
	dir := t.TempDir()
	unpack(t, "testdata/held-a2684968.tar.gz", dir)
	t.Chdir(dir)
	j := editedJob{changingJob{t: t, dir: dir}}
	millrace(t, "", "plan", "p.yaml", "--data", "data").want(t, exitOK)

	text, err := os.ReadFile("p.yaml")
	j.must(err)
	j.write("p.yaml", strings.NewReplacer("count()", "count(), tips: sum(tip)", "out.jsonl", "new.csv, format: {csv: {header: false}}").Replace(string(text)))
	run := []string{"run", "p.yaml", "--data", "data", "--listen", "none", "--admin-listen", "none", "--sync", "os"}
	millrace(t, "", run...).want(t, exitFailed, "without the column tip")
	millrace(t, "", append(run, "--rebuild-state", "all")...).want(t, exitOK)
	j.wantLast("new.csv", "set,3,62")
}
