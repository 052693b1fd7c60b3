//go:build unix

package postgres

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

// runsTwelveTables: they took all ten slots of a default server, and two were retried for ever.
func runsTwelveTables(t *testing.T, db *database) {
	var tables []string
	for i := range 12 {
		tables = append(tables, fmt.Sprint("t", i))
		db.must(fmt.Sprintf("create table t%d (id int primary key)", i))
	}
	path, data := filepath.Join(t.TempDir(), "twelve.yaml"), t.TempDir()
	rig.Must(t, "create", db.urlOf("postgres"), "--table", strings.Join(tables, ","), "--table", "public.t0", "--out", path)
	if err := db.run("lint", "--connect", path).Wait(); err != nil {
		t.Fatal(err)
	}
	for round, flags := range [][]string{{"--data", data}, {"--data", data}, nil} {
		id := func(table int) string { return fmt.Sprint(77700000 + 100*round + table) }
		for i, table := range tables {
			db.must("insert into " + table + " values (" + id(i) + ")")
		}
		if round == 1 { // the remedy was refused in turn, because stdout cannot delete rows
			flags = append(flags, remedyOf(t, db.runAlone(path, flags...), "no longer exists")...)
		}
		worker := db.runAlone(path, flags...)
		for i := range tables {
			awaitOutput(t, worker, id(i))
		}
		db.await("select count(*) = 1"+ownSlots, worker)
		stopCleanly(t, worker)
		db.await("select count(*) = 0" + ownSlots + " and active")
		db.must("select pg_drop_replication_slot(slot_name)" + ownSlots)
	}
	if err := db.run("cleanup", "--yes", path).Wait(); err != nil {
		t.Fatal(err)
	}
	db.await(nothingLeft)
}

// remedyOf returns the first flags that a refused run names.
func remedyOf(t *testing.T, refused *rig.Process, reason string) []string {
	t.Helper()
	expectEnd(t, refused, reason)
	_, rest, _ := strings.Cut(refused.Output(), ", run with ")
	flags, _, _ := strings.Cut(rest, "\n")
	return strings.Fields(flags)
}

// copies returns a pipeline that copies tables like t.
func (db *database) copies(tables ...string) string {
	sources, sinks := "sources:\n", "sinks:\n"
	for _, table := range tables {
		sources += fmt.Sprintf("  %s: {postgres: {url: %q, table: %[1]s}, %[3]s}\n", table, db.urlOf("postgres"), plainTable)
		sinks += fmt.Sprintf("  %s_copy: {from: %[1]s, postgres: {url: %q, table: %[1]s_copy, create: true}}\n", table, db.urlOf("postgres"))
	}
	return "pipeline: " + db.name + "\n" + sources + sinks
}

func refusesTwoSpellings(t *testing.T, db *database) {
	db.must(createTwo)
	pipeline := strings.Replace(db.copies("t", "u"), "/"+db.name, "/"+db.name+"?host=127.0.0.1&port="+db.server.Port, 1)
	expectEnd(t, db.runAlone(rig.WriteFile(t, "pipeline.yaml", pipeline), "--data", t.TempDir()), "the replication slot millrace_"+db.name)
	db.await(nothingLeft)
}

// refusesToSplitAChangefeed edits one member's url. It then loses the slot, and one remedy must do for the stream and the table.
func refusesToSplitAChangefeed(t *testing.T, db *database) {
	other, data := db.name+"_other", t.TempDir()
	db.must(createTwo, "create role "+other+" superuser login")
	pipeline := strings.Replace(db.copies("t", "u"), "}, "+plainTable, ", changes: inserts}, "+plainStream, 1) + "  shown: {from: u, stdout: shown}\n"
	run := func(text string, flags ...string) *rig.Process {
		return db.runAlone(rig.WriteFile(t, "pipeline.yaml", text), append(flags, "--data", data)...)
	}
	expectCopy := func(flags ...string) {
		db.must("insert into u values (txid_current(), 0)")
		worker := run(pipeline, flags...)
		db.await(equal("table u", "table u_copy"), worker)
		stopCleanly(t, worker)
		db.await(slotsIdle)
	}
	expectCopy()
	expectEnd(t, run(strings.Replace(pipeline, db.urlOf("postgres"), db.urlOf(other), 1)), "has been reading the replication slot")
	expectCopy()
	db.must("select pg_drop_replication_slot(slot_name)" + ownSlots)
	expectCopy(remedyOf(t, run(pipeline), "no longer exists")...)
}
