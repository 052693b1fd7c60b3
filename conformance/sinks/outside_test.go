//go:build unix

package sinks

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/testkit/sinktest"
)

func expectBroken(t *testing.T, err error, reason string) {
	t.Helper()
	if broken, ok := errors.AsType[*connectors.BrokenError](err); !ok || !strings.Contains(broken.Reason, reason) {
		t.Errorf("got %v, want a broken sink: %s", err, reason)
	}
}

// growing is a pipeline that sums a file by key. Each run ends by itself.
type growing struct {
	t                 *testing.T
	input, data, rows string
	sinks             string
}

func newGrowing(t *testing.T, sinks string) *growing {
	g := &growing{t: t, input: rig.WriteFile(t, "in.csv", ""), data: t.TempDir(), sinks: sinks}
	g.add("id,n\n1,1\n2,2\n3,3")
	return g
}

func (g *growing) add(rows string) {
	g.rows += rows + "\n"
	if err := os.WriteFile(g.input, []byte(g.rows), 0o600); err != nil {
		g.t.Fatal(err)
	}
}

// command runs one on the pipeline, and expects its outcome and some words. The guide must have those too.
// It returns the output.
func (g *growing) command(line string, succeeds bool, words ...string) string {
	g.t.Helper()
	file := rig.WriteFile(g.t, "p.yaml", fmt.Sprintf(`pipeline: p
sources: {rows: {file: %q, format: csv, schema: {id: int64, n: int64}}}
operators: {sums: {from: rows, aggregate: {by: id, compute: {n: sum(n)}}}}
sinks: {%s}
`, g.input, g.sinks))
	args := append(strings.Fields(line), file, "--data", g.data)
	if args[0] == "run" {
		args = append(args, "--listen", "none", "--admin-listen", "none")
	}
	out, said, err := rig.Millrace(g.t, args...)
	if said += out; (err == nil) != succeeds {
		g.t.Fatalf("%s: %v\n%s", line, err, said)
	}
	guide, err := os.ReadFile("../../docs/guide/databases.md")
	for _, want := range words {
		if !strings.Contains(said, want) || !strings.Contains(string(guide), want) {
			g.t.Errorf("%s: want %q in the guide (%v), and in:\n%s", line, want, err, said)
		}
	}
	return said
}

// refusesFreshStart moves to a new data directory, and expects that a sink refuses the run with some words.
func (g *growing) refusesFreshStart(sink, words string) {
	g.t.Helper()
	g.data = g.t.TempDir()
	if said := g.command("run", false, "--drop-state"); !strings.Contains(said, words) || !strings.Contains(said, "--drop-state "+sink) {
		g.t.Errorf("want %q for sink %s in:\n%s", words, sink, said)
	}
}

// startAfresh follows the advice for the sink totals, whose target kept the keys that the new input lacks.
func (g *growing) startAfresh(empty func()) {
	g.rows = ""
	g.add("id,n\n1,7")
	g.refusesFreshStart("totals", "nothing would delete its outdated rows")
	empty()
	g.command("run", true)
}

// A dropped table came back with only the keys that changed later, and an empty database got one writer's rows.
func sqlOutside[S sqlServer](t *testing.T, db S) {
	g := newGrowing(t, fmt.Sprintf(`totals: {from: sums, %[2]s: {url: %[1]q, table: t, create: true, writers: 2}},
  events: {from: rows, %[2]s: {url: %[1]q, table: e, create: true}}, dead: {from: errors, topic: dead}`, db.URL(), verbOf(db)))
	const both = "SELECT count(*), sum(n) FROM t; SELECT count(*), sum(n) FROM e"
	g.command("run", true)

	db.Must("DROP TABLE t, e, millrace_deliveries") // as an empty database
	g.command("run", true, "sending them again")
	expect(t, db, both, "3|6", "3|6")

	db.Must("DROP TABLE t")
	g.command("plan", false, "broken")
	g.command("run", false, "was dropped or renamed", "--rebuild-state totals")
	if verbOf(db) == "mysql" {
		db.Must(nextSecond)
	}
	db.Must("CREATE TABLE t (id bigint PRIMARY KEY, n bigint); INSERT INTO t VALUES (9, 9)")
	g.command("run", false, "is not the table that the sink has written to")
	g.command("run --rebuild-state totals", true)
	expect(t, db, both, "3|6", "3|6")

	backup := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(backup, os.DirFS(g.data)); err != nil {
		t.Fatal(err)
	}
	g.add("4,4")
	g.command("run", true)
	g.data = backup
	g.command("run", false, "is ahead of the log", "--drop-state events")
	g.command("run --rebuild-state totals --drop-state events", true)
	expect(t, db, both, "4|10", "5|14")

	db.Must("DROP TABLE e; DELETE FROM t")
	g.command("run --rebuild-state all", false, "--to earliest")
	g.command("pipeline rewind --to earliest --yes", true)
	g.command("run", true)
	expect(t, db, both, "4|10", "4|10")

	db.Must("ALTER TABLE t ADD CONSTRAINT small CHECK (n < 50); ALTER TABLE e ADD CONSTRAINT little CHECK (n < 50)")
	g.add("5,50\n5,50")
	g.command("run", true, "its target has rejected rows")
	db.Must("ALTER TABLE t DROP CONSTRAINT small; ALTER TABLE e DROP CONSTRAINT little")
	g.command("pipeline replay-errors --yes", true, "--rebuild-state totals")
	g.command("run --rebuild-state totals", true)
	expect(t, db, both, "5|110", "6|110")

	// A sink that comes back is refreshed.
	all := g.sinks
	_, g.sinks, _ = strings.Cut(all, "\n")
	g.sinks += ", other: {from: sums, topic: other}"
	g.command("run", true)
	g.sinks = all
	g.command("run --rebuild-state totals", true)
	expect(t, db, both, "5|110", "6|110")

	g.refusesFreshStart("events", "count twice")
	db.Must("DELETE FROM e")
	g.startAfresh(func() { db.Must("DELETE FROM t") })
	expect(t, db, "SELECT id, n FROM t", "1|7")

	db.Must("DELETE FROM e; INSERT INTO t VALUES (9, 9)")
	g.refusesFreshStart("totals", "delete its rows")
	g.command("run --drop-state totals", true)
	expect(t, db, both, "2|16", "1|7")
}

// A user who could only insert got a warning at a fresh start, and then all rows twice.
func pgWriteOnly(t *testing.T, db postgres) {
	const sink = `events: {from: rows, postgres: {url: %q, table: e, create: true}}`
	g := newGrowing(t, fmt.Sprintf(sink, db.URL()))
	g.command("run", true)
	db.Must("CREATE ROLE appender LOGIN; GRANT USAGE ON SCHEMA public TO appender; GRANT INSERT ON e TO appender; GRANT ALL ON millrace_deliveries TO appender")
	g.sinks = fmt.Sprintf(sink, strings.Replace(db.URL(), "postgres@", "appender@", 1))
	g.refusesFreshStart("events", "cannot tell whether")
	db.Must("TRUNCATE e")
	g.command("run --drop-state events", true)
	g.add("4,4")
	g.command("run", true)
	expect(t, db, "SELECT count(*), sum(n) FROM e", "4|10")
}

func chDropped(t *testing.T, db clickhouse) {
	g := newGrowing(t, fmt.Sprintf(`totals: {from: sums, clickhouse: {url: "http://%s", table: t, create: true}}`, db.address))
	g.command("run", true)
	db.Must("RENAME TABLE t TO old")
	g.command("run", false, "was dropped or renamed")
	db.Must("CREATE TABLE t AS old")
	g.command("run", false, "is not the table that the sink has written to")
	g.command("run --rebuild-state totals", true)
	g.command("plan", true)
	expect(t, db, "SELECT count(), sum(n) FROM t FINAL", "3|6")

	g.startAfresh(func() { db.Must("TRUNCATE TABLE t") })
	expect(t, db, "SELECT id, n FROM t FINAL", "1|7")
}

func pgVerdicts(t *testing.T, db postgres) {
	s, d := db.sink("n: int64", "", "", "create: true"), connectortest.NewOutbox().Next(connectortest.Rows(1))
	s.deliver(d)
	type record = connectors.Delivered
	verify := func(name, want string, edit func(*record)) {
		at := record{UID: d.UID, Start: d.Start, Held: d.Start, To: d.To, Open: d.To, Nonce: d.Nonce}
		edit(&at)
		f, err := s.plan.Outbox.Verify(t.Context(), connectors.Env{Pipeline: "test"}, at)
		if f.Behind {
			f.Reason = "behind"
		}
		if err != nil || !strings.Contains(f.Reason, want) || want == "" && f.Broken || f.Behind != (want == "behind") {
			t.Errorf("%s: got %+v, %v, want %q", name, f, err, want)
		}
	}
	edited := func(at *record) { *at = record{UID: connectors.NewUID(), Inherits: true} }
	verify("open", "", func(at *record) { at.To = d.From })
	verify("open, with another ID", "ahead", func(at *record) { at.To, at.Nonce = d.From, "other" })
	verify("opened by an earlier release", "", func(at *record) { at.To, at.Nonce = d.From, "" })
	verify("sent again", "", func(at *record) { at.To, at.Open, at.Resent = d.From, d.From, true })
	verify("lost commits", "behind", func(at *record) { at.To, at.Open = 99, 99 })
	verify("old backup", "lacks rows", func(at *record) { at.Held, at.To, at.Open = 99, 99, 99 })
	verify("edited", "", edited)

	// A dump names the table, which has another OID once it is restored.
	db.Must("CREATE TABLE dump AS SELECT relation::text FROM millrace_deliveries; DROP TABLE t; CREATE TABLE t (n bigint)")
	verify("edited and replaced", "is not the table", edited)
	_, err := sinktest.Deliver(t, s.open(), d)
	expectBroken(t, err, "is not the table")
	db.Must("UPDATE millrace_deliveries SET relation = (TABLE dump)::regclass")
	verify("restored from a dump", "", func(*record) {})
	db.Must("DROP TABLE millrace_deliveries")
	verify("edited and moved", "lacks rows", edited)
}

// The markers of an earlier release lack the table's identity, and only their owner can add it.
func pgEarlierMarkers(t *testing.T, db postgres) {
	owner, box := db.sink("n: int64", "", "", "create: true"), connectortest.NewOutbox()
	owner.deliver(box.Next(connectortest.Rows(1)))
	db.Must("ALTER TABLE millrace_deliveries DROP relation; CREATE ROLE guest LOGIN; GRANT USAGE ON SCHEMA public TO guest; GRANT ALL ON t, millrace_deliveries TO guest")
	guest := newSubject(t, "postgres", "n: int64", "", fmt.Sprintf("postgres: {url: %q, table: t}", strings.Replace(db.URL(), "postgres@", "guest@", 1)))
	var log strings.Builder
	sink, _ := guest.plan.Outbox.New(connectors.Env{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	defer sink.Close()
	if _, err := sinktest.Deliver(t, sink, box.Next(connectortest.Rows(2))); err != nil || !strings.Contains(log.String(), "ADD COLUMN IF NOT EXISTS relation") {
		t.Errorf("got %v, and the log %s", err, &log)
	}
	owner.deliver(box.Next(connectortest.Rows(3)))
	expect(t, db, "SELECT sum(n) FROM t; SELECT relation FROM millrace_deliveries", "6", "t")
}

// Orders overtook their customers, and were all rejected.
func pgForeignKey(t *testing.T, db postgres) {
	db.Must(`CREATE TABLE parent (id bigint PRIMARY KEY); CREATE TABLE t (n bigint CONSTRAINT link REFERENCES parent); CREATE ROLE copier LOGIN`)
	warnsOfForeignKey(t, db)
	s := newSubject(t, "postgres", "n: int64", "", fmt.Sprintf("postgres: {url: %q, table: t, replica: true}", strings.Replace(db.URL(), "postgres@", "copier@", 1)))
	s.repair(db, "GRANT SET ON PARAMETER")
	s.send(`{"n":1}`)
	expect(t, db, "TABLE t", "1")
}

func warnsOfForeignKey(t *testing.T, db sqlServer) {
	for _, replica := range []bool{false, true} {
		out, said, err := rig.Millrace(t, "lint", "--connect", rig.WriteFile(t, "p.yaml", fmt.Sprintf(`pipeline: p
sources: {a: {topic: a, schema: {id: int64}, table: id}, b: {topic: b, schema: {n: int64}}}
sinks:
  parents: {from: a, %[3]s: {url: %[1]q, table: parent, replica: %v}}
  children: {from: b, %[3]s: {url: %[1]q, table: t, replica: %[2]v}}
`, db.URL(), replica, verbOf(db))))
		if got := strings.Count(out+said, "foreign key link"); err != nil || replica && got != 0 || !replica && got != 2 {
			t.Errorf("replica: %v: %v\n%s%s", replica, err, out, said)
		}
	}
}
