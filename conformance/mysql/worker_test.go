//go:build unix

package mysql

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/millrace/millrace/conformance/rig"
)

var workerTests = tests{
	"example": runsThePostgresExample, "there and back": copiesToPostgresAndBack,
	"twelve tables": readsTwelveTablesOnOneConnection, "remedies": followsRemedies,
	"migrations": followsMigrationsDuringStops, "NUL": takesTheCorrectionOfANUL, "dismissed doubt": dismissesADoubt,
}

// start runs millrace with the variable MYSQL_URL.
func (db *database) start(url string, args ...string) *rig.Process {
	program, temporary := rig.Program(db.T), db.TempDir()
	return rig.Start(db.T, "millrace", func() *exec.Cmd {
		cmd := exec.Command(program, args...)
		cmd.Env = append(os.Environ(), "MYSQL_URL="+url, "TMPDIR="+temporary)
		return cmd
	})
}

// command runs a command such as "plan" on a pipeline's text.
func (db *database) command(command, pipeline string, flags ...string) *rig.Process {
	return db.start(db.url(), slices.Concat(strings.Fields(command), []string{rig.WriteFile(db.T, "pipeline.yaml", pipeline)}, flags)...)
}

func (db *database) run(pipeline string, flags ...string) *rig.Process {
	return db.command("run --listen none --admin-listen none", pipeline, flags...)
}

func (db *database) stop(worker *rig.Process) {
	db.Helper()
	db.check(worker.Stop(syscall.SIGTERM))
}

// expectEnd waits for a command to fail, and returns the flags that its message names.
func (db *database) expectEnd(p *rig.Process, pattern string) (flags []string) {
	if db.Helper(); p.Wait() == nil {
		db.Fatalf("the command has not failed: %s", p.Output())
	}
	db.match(p.Output(), pattern)
	named := regexp.MustCompile(`--rebuild-state \w+(,\w+)*|--accept-gap`).FindAllString(p.Output(), -1)
	slices.Sort(named)
	return strings.Fields(strings.Join(slices.Compact(named), " "))
}

func (db *database) awaitOutput(p *rig.Process, text string) {
	db.Helper()
	rig.Until(db.T, func() error {
		if ended := p.Ended(); strings.Contains(p.Output(), text) {
			return nil
		} else if ended {
			db.Fatalf("the run has ended without %q", text)
		}
		return fmt.Errorf("the run has not printed %q", text)
	})
}

func runsThePostgresExample(db *database) {
	text, err := os.ReadFile("../../examples/postgres/pipeline.yaml")
	db.check(err)
	db.must("CREATE TABLE orders (id serial PRIMARY KEY, country text NOT NULL, status char(8) NOT NULL, total decimal(10,2) NOT NULL)")
	worker := db.run(strings.NewReplacer("postgres", "mysql", "PG_URL", "MYSQL_URL").Replace(string(text)))
	for _, change := range []string{
		"INSERT orders VALUES (1, 'DE', 'paid', 49.90), (2, 'DE', 'paid', 10), (3, 'FR', 'open', 99), (4, 'JP', 'paid', 120)",
		"UPDATE orders SET status = 'paid'; DELETE FROM orders WHERE country = 'JP'",
		"TRUNCATE orders",
	} {
		db.await("SELECT * FROM revenue", db.must(change, "SELECT country, COUNT(*), SUM(total) FROM orders WHERE status = 'paid' GROUP BY 1"), worker)
	}
	db.stop(worker)
}

const thereAndBack = `pipeline: there-and-back
sources:
  here: {mysql: {url: "${MYSQL_URL}", table: t}, schema: %[2]s, table: id}
  there: {postgres: {url: %[1]q, table: t}, schema: %[2]s, table: id}
sinks:
  out: {from: here, postgres: {url: %[1]q, table: t}}
  back: {from: there, mysql: {url: "${MYSQL_URL}", table: back}}
`

func copiesToPostgresAndBack(db *database) {
	postgres := rig.StartPostgres(db.T, rig.PostgresVersions[0])
	postgres.Must(`create table t (id bigint primary key, ok bool, d numeric(10,2), f float8, s text, b bytea, day date, at timestamptz, stamp timestamptz, j jsonb, e text, span text);
		alter table t replica identity full`)
	const row = `TRUE, -0.05, 1234567.875, 'it''s \\ 😀', X'00ff', '1000-01-01', '2024-03-31 02:30:00.000001', '2024-01-01', '{"a": [1, null]}', 'y', '-1:02:03')`
	db.must(`CREATE TABLE t (id bigint PRIMARY KEY, ok boolean, d decimal(10,2), f float, s text, b binary(3), day date, at datetime(6), stamp timestamp NULL, j json, e enum('x', 'y'), span time);
		CREATE TABLE back LIKE t; INSERT t VALUES (1, ` + row)
	worker := db.run(fmt.Sprintf(thereAndBack, postgres.URL(),
		"{id: int64, ok: bool, d: decimal(2), f: float64, s: string|null, b: bytes, day: date, at: timestamp, stamp: timestamp, j: json, e: string, span: string}"))
	for _, change := range []string{"DO 0", "INSERT t VALUES (2, " + row + "; UPDATE t SET id = 3, s = NULL WHERE id = 1"} {
		db.await("SELECT *, s IS NULL, f * 1e0 FROM back", db.must(change, "SELECT *, s IS NULL, f * 1e0 FROM t"), worker)
	}
	db.stop(worker)
}

func readsTwelveTablesOnOneConnection(db *database) {
	var sources, sinks, inserts []string
	for i := range 12 {
		db.must(fmt.Sprintf("CREATE TABLE t%d (id int PRIMARY KEY); INSERT t%[1]d VALUES (%[1]d)", i))
		sources = append(sources, fmt.Sprintf(`t%d: {mysql: {url: "${MYSQL_URL}", table: t%[1]d, changes: inserts}, schema: {id: int64}, record: {gtid: gtid}}`, i))
		sinks = append(sinks, fmt.Sprintf("out%d: {from: t%[1]d, stdout: {}, format: json}", i))
		inserts = append(inserts, fmt.Sprintf("INSERT t%d VALUES (%d)", i, 100+i))
	}
	worker := db.run("pipeline: twelve\nsources: {" + strings.Join(sources, ", ") + "}\nsinks: {" + strings.Join(sinks, ", ") + "}\n")
	db.awaitOutput(worker, `"id":11,"gtid":""`)
	gtid := db.either("aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:tag:1", "7-7-1")
	db.must(db.either("SET gtid_next = '"+gtid+"'", "SET gtid_domain_id = 7, server_id = 7"), "BEGIN", strings.Join(inserts, "; "), "COMMIT")
	for i := range 12 {
		db.awaitOutput(worker, fmt.Sprintf(`"id":%d,"gtid":%q`, 100+i, gtid))
	}
	db.await("SELECT COUNT(*), SUM(command LIKE 'Binlog Dump%')"+connections, []string{"2|1"}, worker) // the other verifies
	db.stop(worker)
}

const copyPipeline = `pipeline: copy
sources:
  t: {mysql: {url: "${MYSQL_URL}", table: t, snapshot: false}, schema: {id: int64, n: int64}, table: id}
sinks:
  copy: {from: t, mysql: {url: "${MYSQL_URL}", table: copy}}
`

// followsRemedies takes one pipeline through edits and migrations, and does what each message says.
func followsRemedies(db *database) {
	db.must(createPlain, "CREATE TABLE copy LIKE t; INSERT t VALUES (-1, 0), (-2, 0), (-3, 0), (-4, 0), (0, 0)")
	pipeline, data := copyPipeline, "--data="+db.TempDir()
	edit := func(old, new string) { pipeline = strings.Replace(pipeline, old, new, 1) }
	follow := func(flags ...string) *rig.Process {
		db.Helper()
		worker := db.run(pipeline, append(flags, data)...)
		for range 2 { // the second change is not in a snapshot
			db.await("SELECT * FROM copy", db.must("UPDATE t SET n = n + 1 WHERE id = 0; SELECT * FROM t"), worker)
		}
		return worker
	}
	worker := db.run(pipeline, data)
	db.await("UPDATE t SET n = n + 1 WHERE id = 0; SELECT COUNT(*) FROM copy", yes, worker)
	db.stop(worker)
	edit(", snapshot: false", "")
	worker = follow("--rebuild-state", "t")

	db.must("ALTER TABLE t MODIFY id bigint")
	db.awaitOutput(worker, "the column id was altered")
	db.must("SET binlog_row_image = MINIMAL; DELETE FROM t WHERE id = -1")
	flags := db.expectEnd(worker, "binlog_row_image was not FULL")
	db.expectEnd(db.command("plan", pipeline, data), "binlog_row_image was not FULL")
	worker = follow(flags...)

	const swap = "CREATE TABLE u LIKE t; INSERT u SELECT * FROM t WHERE id <> -2; RENAME TABLE t TO old, u TO t; DROP TABLE old"
	db.must(swap)
	flags = db.expectEnd(worker, "set swaps: follow")
	db.expectEnd(db.command("plan", pipeline, data), "has put another table")
	edit("table: t", "table: t, swaps: follow")
	db.stop(follow(flags...))
	db.must(swap)
	db.stop(follow())
	rewind := db.command("pipeline rewind", pipeline, "--to", "earliest", "--yes", data)
	db.check(rewind.Wait())
	if preview := rewind.Output(); !strings.Contains(preview, "with their present values") {
		db.Errorf("the preview promises old values, which no snapshot has:\n%s", preview)
	}
	db.stop(follow())

	db.must("UPDATE t SET n = 7; DELETE FROM t WHERE id = -3; ALTER TABLE t ADD note int DEFAULT 5; ALTER TABLE copy ADD note int")
	edit("n: int64", "n: int64, note: int64")
	db.stop(follow(db.expectEnd(db.run(pipeline, data), "--rebuild-state t")...))

	db.must("CREATE TABLE seen (id int); INSERT t VALUES (1, 1, 1)")
	edit("sinks:\n", `  ids: {mysql: {url: "${MYSQL_URL}", table: t, changes: inserts}, schema: {id: int64}}
sinks:
  seen: {from: ids, mysql: {url: "${MYSQL_URL}", table: seen}}
`)
	worker = follow()
	db.await("SELECT * FROM seen", db.must("INSERT t VALUES (2, 2, 2); SELECT id FROM t"), worker)
	db.must("XA START 'r'; INSERT t VALUES (3, 3, 3); XA END 'r'; XA PREPARE 'r'; XA COMMIT 'r'; INSERT t VALUES (4, 4, 4)")
	worker = follow(db.expectEnd(worker, "an XA transaction")...)
	db.await("SELECT * FROM seen", db.must("SELECT id FROM t"), worker)

	// A stream cannot be rewound, which once was the only remedy for a swap.
	db.stop(worker)
	edit(", swaps: follow", "")
	db.must(strings.Replace(swap, "-2", "2", 1))
	db.stop(follow(db.expectEnd(db.run(pipeline, data), "has put another table")...))
}

// dismissesADoubt: after a new comment on a column, only a snapshot ended the warning.
func dismissesADoubt(db *database) {
	db.must(createPlain, "CREATE TABLE copy LIKE t; INSERT t VALUES (1, 0)")
	pipeline, data := strings.Replace(copyPipeline, ", snapshot: false", "", 1), "--data="+db.TempDir()
	worker := db.run(pipeline, data)
	db.await("SELECT COUNT(*) FROM copy", yes, worker)
	db.must("ALTER TABLE t MODIFY id int COMMENT 'the key'")
	db.awaitOutput(worker, "run once with --accept-gap")
	for _, flags := range [][]string{{data, "--accept-gap"}, {data}} {
		db.await("SELECT * FROM copy", db.must("UPDATE t SET n = n + 1; SELECT * FROM t"), worker)
		db.stop(worker)
		db.must("INSERT t SELECT MAX(id) + 1, 0 FROM t")
		worker = db.run(pipeline, flags...)
	}
	db.await("SELECT * FROM copy", db.must("SELECT * FROM t"), worker)
	db.stop(worker)
	if strings.Contains(worker.Output(), "was altered") {
		db.Errorf("the doubt has stayed: %s", worker.Output())
	}
}

// followsLint runs what create writes, as a user who has only the rights that lint --connect names.
func followsLint(db *database) {
	db.must(`CREATE TABLE notes (id serial PRIMARY KEY, body text, done boolean, price decimal(6,2), at datetime, tags json, old text CHARSET big5);
		INSERT notes (body) VALUES ('first'); CREATE USER reader IDENTIFIED BY 'hunter2';
		SET GLOBAL binlog_format = MIXED, GLOBAL binlog_row_metadata = MINIMAL, GLOBAL binlog_expire_logs_seconds = 172800`)
	path, url := filepath.Join(db.TempDir(), "notes.yaml"), db.urlOf("reader:hunter2", db.server.Address())
	db.expectEnd(db.start("", "create", db.url(), "--table", "absent", "--out", path), "its tables are "+db.name+".notes")
	rig.Must(db.T, "create", db.url(), "--table", "notes", "--out", path)
	lint := db.start(url, "lint", "--connect", path)
	db.expectEnd(lint, "GRANT SELECT")
	db.obey(lint.Output())
	lint.Start()
	db.check(lint.Wait())
	db.match(lint.Output(), "keeps its binlog files for 2 days")

	// Amazon RDS has this table.
	db.must(`CREATE TABLE mysql.rds_configuration (name varchar(100) PRIMARY KEY, value varchar(100));
		INSERT mysql.rds_configuration VALUES ('binlog retention hours', NULL); GRANT SELECT ON mysql.rds_configuration TO reader`)
	for _, want := range []string{"only until RDS can purge them", "for 5h"} {
		lint.Start()
		db.check(lint.Wait())
		db.match(lint.Output(), want+".*CALL mysql.rds_set_configuration")
		db.must("UPDATE mysql.rds_configuration SET value = 5")
	}
	db.must("DROP TABLE mysql.rds_configuration")

	path = filepath.Join(db.TempDir(), "notes.yaml")
	rig.Must(db.T, "create", url, "--table", "notes", "--out", path)
	worker := db.start(url, "run", path, "--listen", "none", "--admin-listen", "none", "--verbose")
	db.awaitOutput(worker, "first")
	db.must("UPDATE notes SET price = 1234.56")
	db.awaitOutput(worker, "1234.56")
	db.stop(worker)
	explain := db.start(url, "explain", path)
	db.check(explain.Wait())
	text, err := os.ReadFile(path)
	if all := string(text) + lint.Output() + worker.Output() + explain.Output(); err != nil || strings.Contains(all, "hunter2") {
		db.Errorf("the password is in %s, or: %v", all, err)
	}
}
