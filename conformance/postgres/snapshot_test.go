//go:build unix

package postgres

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/connectors"
)

const snapshotRows = 22_000

// snapshotTests interrupt a snapshot four times while the table changes. An update adds 1 to n, so a change
// that is repeated or lost shows at once.
func snapshotTests() map[string]func(*testing.T, *database) {
	tests := map[string]func(*testing.T, *database){}
	for name, c := range map[string]struct{ columns, key, values, schema string }{
		"integer": {"a int", "a", "i", "a: int64"},
		// This collation orders neither like the bytes nor like the database.
		"text":      {`a text collate "und-x-icu"`, "a", `(array['a', 'B', 'é', '''', '\', 'Z'])[1 + abs(i) % 6] || i`, "a: string"},
		"composite": {"a numeric, b uuid", "b, a", "i, md5((abs(i) % 7)::text)::uuid", "a: int64, b: string"},
	} {
		tests["snapshot: "+name] = func(t *testing.T, db *database) {
			db.must(fmt.Sprintf("create table t (%s, n int, id int unique, primary key (%s)); alter table t replica identity full", c.columns, c.key),
				fmt.Sprintf("insert into t select %s, 0, i from generate_series(1, %d) i; analyze t", c.values, snapshotRows))
			columns := "a"
			if name == "composite" {
				columns = "a, b"
			}
			some := fmt.Sprintf("(select (random() * %d)::int * (1 - 2 * (random() * 0.7)::int) i from generate_series(1, 20) group by 1) r", snapshotRows)
			const inTurn = "select pg_advisory_xact_lock(1); " // or the test's two writers could deadlock
			write := inTurn + "update t set n = n + 1 from " + some + " where id = i; delete from t using " + some + " where id = i; " +
				"insert into t select " + c.values + ", 0, i from " + some + " on conflict do nothing; " +
				"update t set (" + columns + ", id) = (select " + c.values + ", i from (select -t.id i) x) from " + some + " where id = r.i and r.i > 0 and not exists (select from t where id = -r.i)"
			p := db.tap("changes: all", "schema: {"+c.schema+", n: int64}")
			stop := db.churn(write)
			for range 4 {
				had := len(p.Events)
				p.until(func() bool { return len(p.Events) > had })
				if p.interrupt(); p.Last.Loaded || p.Last.AtEnd {
					t.Fatal("the source claims to be loaded during its snapshot")
				}
				db.must(inTurn + fmt.Sprintf("update t set n = n + 1 where id %% 50 = %d", had%50))
			}
			for seen := 0; !p.Last.Loaded; p.interrupt() { // also while the stream passes the ranges
				p.until(func() bool { return len(p.Events) > seen+1000 || p.Last.Loaded })
				seen = len(p.Events)
				if p.Says(" of 0\n")() { // the snapshot is read, and the backlog could grow faster than short sessions read it
					stop()
				}
			}
			stop()
			p.catchUp()
			sameRows(t, replay(t, p.Events), db.must("select "+columns+", n from t"))
			if strings.Contains(string(p.Pos), "ranges") || !p.Says("snapshot 0 of 22")() || !p.Says(" of 0\n")() {
				t.Errorf("at %s, the source has reported %s", p.Pos, p.Reported())
			}
		}
	}
	tests["snapshot: blocks nobody"] = blocksNobody
	return tests
}

// blocksNobody: a migration waited for as long as the pipeline took no rows.
func blocksNobody(t *testing.T, db *database) {
	db.must("create table t (id int, n int); insert into t select i, 0 from generate_series(1, 20000) i; create table other (id int)")
	p := db.tap("", plainStream)
	for _, migration := range []string{"alter table t add extra int", "create index concurrently on other (id)"} {
		had := len(p.Events)
		p.until(func() bool { return len(p.Events) > had })
		db.must(migration, "insert into t values (0, 1)")
	}
	p.catchUp()
	for i, event := range p.Events {
		_, p.Events[i], _ = strings.Cut(event, " ")
	}
	sameRows(t, p.Events, db.must("select id, n from t"))
}

// replay returns the table that events lead to. Their last column counts the updates of a row.
func replay(t *testing.T, events []string) (rows []string) {
	table := map[string]int{}
	for _, event := range events {
		op, row, _ := strings.Cut(event, " ")
		cut := strings.LastIndexByte(row, '|')
		key, n := row[:cut], 0
		_, _ = fmt.Sscan(row[cut+1:], &n)
		had, exists := table[key]
		if exists != (op == "update" || op == "delete") || op == "update" && n != had+1 || op == "delete" && n != had {
			t.Fatalf("%s follows n = %d (the row exists: %v)", event, had, exists)
		}
		if table[key] = n; op == "delete" {
			delete(table, key)
		}
	}
	for key, n := range table {
		rows = append(rows, fmt.Sprint(key, "|", n))
	}
	return rows
}

// resumesATemporarySnapshot: the engine closes a reader whenever it repeats an epoch.
func resumesATemporarySnapshot(t *testing.T, db *database) {
	db.must(createPlain, "insert into t select i, 0 from generate_series(1, 9000) i")
	p := db.tap("", plainTable, connectors.TemporaryLog{})
	p.until(func() bool { return len(p.Events) > 0 })
	p.interrupt()
	db.must("update t set n = 1 where id in (1, 9000)")
	p.catchUp()
	sameRows(t, replay(t, p.Events), db.must("table t"))
}

// retriesAfterARewrite: a snapshot that is older than a table's rewrite sees none of its rows.
func retriesAfterARewrite(t *testing.T, db *database) {
	db.must(createPlain, "insert into t values (1, 1)")
	p := db.tap("", plainTable)
	rewritten := make(chan error, 1)
	p.onConnect = sync.OnceFunc(func() {
		_, err := db.try("alter table t add noise float default random()")
		rewritten <- err
	})
	if p.expect("snapshot 1|1"); <-rewritten != nil || !p.Says("was rewritten")() {
		t.Errorf("the source has reported %s", p.Reported())
	}
}

// truncatesDuringASnapshot: the truncate also removes the later range, which already had the rows that followed it.
func truncatesDuringASnapshot(t *testing.T, db *database) {
	db.must(createPlain, "insert into t select i, 0 from generate_series(1, 9000) i")
	p := db.tap("", plainTable)
	p.until(func() bool { return len(p.Events) > 0 })
	p.interrupt()
	p.Events = nil
	db.must("update t set n = 1 where id in (1, 9000)", "truncate t", "insert into t values (1, 2), (9000, 2)")
	p.expect("snapshot 9000|2", "update 1|1", "truncate", "insert 1|2", "insert 9000|2")
}

// readsByAUniqueIndex: a table whose replica identity is a unique index had no snapshot.
func readsByAUniqueIndex(t *testing.T, db *database) {
	db.must("create table t (id int not null, n int, other int unique); create unique index k on t (id); alter table t replica identity using index k",
		"insert into t select i, 0 from generate_series(9000, 1, -1) i")
	p := db.tap("", plainTable)
	p.until(func() bool { return len(p.Events) > 0 })
	p.interrupt()
	db.must("update t set n = 1 where id in (1, 9000)")
	p.catchUp()
	sameRows(t, replay(t, p.Events), db.must("select id, n from t"))
}

// resumesWithoutAKey: a table without a key had no snapshot. New rows fill the holes among those that were read.
func resumesWithoutAKey(t *testing.T, db *database) {
	db.must(`create table t (id int, n int) partition by list (n); create table odd partition of t for values in (1); create table rest partition of t default;
		create index on t (id, n); insert into t select i % 100, i % 2 from generate_series(1, 16000) i; delete from t where id < 10`, "vacuum t")
	p := db.tap("", plainStream)
	stop := db.churn("begin; insert into t values (1, 1); savepoint s; insert into t values (2, 0); select pg_sleep(0.02); commit")
	for range 3 {
		had := len(p.Events)
		p.until(func() bool { return len(p.Events) > had })
		p.interrupt()
		db.must("insert into t select i, i % 2 from generate_series(1, 50) i", "vacuum freeze t")
	}
	stop()
	p.catchUp()
	for i, event := range p.Events {
		_, p.Events[i], _ = strings.Cut(event, " ")
	}
	sameRows(t, p.Events, db.must("table t"))
}

func noticesChangesWithoutAKey(t *testing.T, db *database) {
	db.must("create table t (id int, n int); insert into t select i, 0 from generate_series(1, 9000) i")
	p := db.tap("", plainStream)
	p.until(func() bool { return len(p.Events) > 0 })
	p.interrupt()
	db.must("update t set n = 1 where id = 9000")
	p.expectGap("the table has no key")
}
