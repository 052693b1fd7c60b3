//go:build unix

package postgres

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

// equal returns a query that selects whether two others have the same rows.
func equal(a, b string) string {
	return fmt.Sprintf("select not exists ((%s except all %s) union all (%[2]s except all %[1]s))", a, b)
}

func (db *database) run(args ...string) *rig.Process {
	return db.runProgram(rig.Program(db.t), args...)
}

func (db *database) runProgram(program string, args ...string) *rig.Process {
	temporary := db.t.TempDir()
	return rig.Start(db.t, "millrace", func() *exec.Cmd {
		cmd := exec.Command(program, args...)
		cmd.Env = append(os.Environ(), "PG_URL="+db.urlOf("postgres"), "TMPDIR="+temporary)
		return cmd
	})
}

func (db *database) runAlone(pipeline string, flags ...string) *rig.Process {
	return db.run(append([]string{"run", pipeline, "--listen", "none", "--admin-listen", "none"}, flags...)...)
}

func stopCleanly(t *testing.T, p *rig.Process) {
	t.Helper()
	if err := p.Stop(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
}

// The stream shows a row that is lost or repeated, which a table would hide.
const faultsPipeline = `pipeline: faults
sources:
  accounts:
    postgres: {url: %[1]q, table: accounts}
    schema: {id: string, branch: int64, balance: int64}
    table: {key: id}
  payments:
    postgres: {url: %[1]q, table: payments, changes: inserts}
    schema: {id: int64}
operators:
  branches: {from: accounts, aggregate: {by: [branch], compute: {accounts: count(), balance: sum(balance)}}}
sinks:
  totals: {from: branches, postgres: {url: %[1]q, table: totals, create: true}}
  seen: {from: payments, postgres: {url: %[1]q, table: seen, create: true}}
`

func TestWorkersUnderFaults(t *testing.T) {
	onEachVersion(t, func(t *testing.T, db *database) {
		db.must(`create table accounts (id varchar(32) primary key, branch int, balance int); create table payments (id serial primary key);
			insert into accounts select md5(i::text), i % 50, i from generate_series(1, 40000) i; insert into payments select from generate_series(1, 40000)`)
		const write = `update accounts set balance = balance + 1, branch = random() * 60 where id = (select md5((random() * 40000)::int::text));
			update accounts set id = md5(id) where id = (select md5((random() * 40000)::int::text));
			delete from accounts where id = (select md5((random() * 40000)::int::text)); insert into payments select from generate_series(1, 20)`
		var worker *rig.Process
		progress := func() {
			t.Helper()
			db.await("select max(id) > "+db.must("select max(id) from payments")[0]+" from seen", worker)
		}
		compare := func() {
			t.Helper()
			db.await(equal("table seen", "table payments"), worker)
			db.await(equal("select branch, accounts, balance from totals", "select branch, count(*), sum(balance) from accounts group by 1"), worker)
		}
		node, pipeline, stop := rig.StartNode(t), fmt.Sprintf(faultsPipeline, db.urlOf("postgres")), db.churn(write)
		worker = node.Run(t, pipeline)
		db.await("select count(*) > 0 from pg_replication_slots")
		worker.Kill() // about when the snapshots begin
		worker.Start()
		progress()
		worker.Kill()
		worker.Start()
		progress()
		db.server.Restart()
		progress()

		worker.Freeze()
		successor := node.Run(t, pipeline, "--worker", "1")
		progress()
		worker.Wake()
		progress()
		stop()
		if compare(); worker.Ended() || successor.Ended() {
			t.Fatal("a worker has ended")
		}
		stopCleanly(t, worker)
		stopCleanly(t, successor)

		// A second run, after an edit, finds a truncate and a large transaction.
		db.must("truncate accounts; insert into accounts select md5(i::text), i % 7, 1 from generate_series(1, 30000) i", write)
		pipeline = strings.Replace(pipeline, "schema: {id: int64}", "schema: {id: int64}\n    record: {op: op}", 1)
		pipeline = strings.Replace(pipeline, "from: payments", "from: ids", 1)
		pipeline = strings.Replace(pipeline, "operators:\n", "operators:\n  ids: {from: payments, map: {id: 'op == \"insert\" ? id : 0'}}\n", 1)
		worker = node.Run(t, pipeline)
		compare()
		stopCleanly(t, worker)
		db.await("select not bool_or(active) from pg_replication_slots")
		rig.Must(t, "pipeline", "delete", rig.WriteFile(t, "pipeline.yaml", pipeline), "--yes", "--brokers", node.Brokers)
		db.await(nothingLeft)
	})
}

func TestCommands(t *testing.T) {
	onEachVersion(t, func(t *testing.T, db *database) {
		for name, test := range map[string]func(*testing.T, *database){"example": runsTheExample, "create": runsWhatCreateWrites, "error rows": showsErrorRows,
			"twelve tables": runsTwelveTables, "two spellings": refusesTwoSpellings, "split": refusesToSplitAChangefeed} {
			t.Run(name, func(t *testing.T) { test(t, db.another(t)) })
		}
	})
}

func runsTheExample(t *testing.T, db *database) {
	read := func(name string) string {
		text, err := os.ReadFile("../../examples/postgres/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	db.must(read("setup.sql"))
	blocks := strings.Split(read("README.md"), "```") // commands, what psql shows, and changes
	worker := db.runAlone("../../examples/postgres/pipeline.yaml")
	db.await("select count(*) > 0 from revenue", worker)
	rig.Until(t, func() error {
		out, _ := exec.Command(filepath.Join(db.server.Bin, "psql"), "-X", db.urlOf("postgres"), "-c", "TABLE revenue ORDER BY country").Output()
		if shown := regexp.MustCompile(` *\n(\(3 rows\)\s*)?`).ReplaceAllString(string(out), "\n"); "\n"+shown != blocks[3] {
			return fmt.Errorf("psql shows\n%s\nREADME.md shows%s", shown, blocks[3])
		}
		return nil
	})
	db.must(strings.TrimPrefix(blocks[5], "sql"))
	db.await(equal("table revenue", "select country, count(*), sum(total) from orders where status = 'paid' group by 1"))
	stopCleanly(t, worker)
	db.await(nothingLeft)
}

func awaitOutput(t *testing.T, p *rig.Process, text string) {
	t.Helper()
	rig.Until(t, func() error {
		if ended := p.Ended(); strings.Contains(p.Output(), text) {
			return nil
		} else if ended {
			t.Fatalf("the run has ended without %q", text)
		}
		return fmt.Errorf("the run has not printed %q", text)
	})
}

func runsWhatCreateWrites(t *testing.T, db *database) {
	db.must(`create table notes (id int primary key, body text, tags text[], at timestamptz not null default now(), price numeric(6,2));
		alter table notes alter body set storage external; insert into notes (id, body) values (1, 'start' || repeat('x', 9000))`)
	path := filepath.Join(t.TempDir(), "notes.yaml")
	rig.Must(t, "create", db.urlOf("postgres:hunter2"), "--table", "notes", "--out", path)
	text, err := os.ReadFile(path)
	if err != nil || strings.Contains(string(text), "hunter2") {
		t.Fatalf("create has written %s, %v", text, err)
	}
	worker := db.runAlone(path)
	awaitOutput(t, worker, "startx")
	db.must("update notes set price = 12.34") // the table keeps the large value
	awaitOutput(t, worker, "12.34")
	if stopCleanly(t, worker); strings.Count(worker.Output(), "startx") != 2 {
		t.Error("the update has lost the large value")
	}

	strict := rig.WriteFile(t, "strict.yaml", strings.Replace(string(text), "toast: error", "toast: full", 1))
	lint := db.run("lint", "--connect", strict)
	if lint.Wait() == nil {
		t.Fatal("lint --connect accepts a table without REPLICA IDENTITY FULL")
	}
	db.must(regexp.MustCompile(`ALTER TABLE .* FULL`).FindString(lint.Output()))
	if err := db.run("lint", "--connect", strict).Wait(); err != nil {
		t.Errorf("after its own fix: %v", err)
	}
}

// showsErrorRows: an error row has the raw values, whether the source or an operator fails.
func showsErrorRows(t *testing.T, db *database) {
	db.must("create table t (id int primary key, n numeric); insert into t values (1, 'NaN')")
	worker := db.runAlone(rig.WriteFile(t, "pipeline.yaml", `pipeline: errors
sources:
  rows: {postgres: {url: "${PG_URL}", table: t, changes: inserts}, schema: {id: int64, n: int64}}
operators:
  shares: {from: rows, map: {share: 7770 % n}}
sinks:
  out: {from: shares, stdout: {}, format: json}
  errors: {from: errors, stdout: {}, format: json}
`))
	awaitOutput(t, worker, base64.StdEncoding.EncodeToString([]byte(`{"id":"1","n":"NaN"}`)))
	db.must("insert into t values (2, 0), (3, 4000)")
	awaitOutput(t, worker, base64.StdEncoding.EncodeToString([]byte(`{"id":"2","n":"0"}`)))
	awaitOutput(t, worker, `"share":3770`)
	stopCleanly(t, worker)
}
