//go:build unix

package sinks

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/sinktest"
)

// nextSecond gives the next table another time of creation than those before.
const nextSecond = "DO SLEEP(1.1);"

// awkwardDefaults must not reach the sink's sessions.
var awkwardDefaults = []string{"--default-time-zone=+09:00", "--sql-mode=ANSI_QUOTES", "--character-set-server=latin1", "--collation-server=latin1_swedish_ci",
	"--max-allowed-packet=1M", "--explicit-defaults-for-timestamp=OFF"}

// mysql is a test's own database.
type mysql struct {
	*rig.MySQL
	t          *testing.T
	name, user string
}

func (db mysql) Must(sql string) string {
	db.t.Helper()
	out, err := db.Query("USE " + db.name + "; " + sql)
	if err != nil {
		db.t.Fatalf("%s: %v", sql, err)
	}
	return out
}

func (db mysql) URL() string { return "mysql://" + db.user + "@" + db.Address() + "/" + db.name }

func (db mysql) sink(schema, source, keys, options string) subject {
	db.t.Helper()
	return newSubject(db.t, "mysql", schema, source, fmt.Sprintf("mysql: {url: %q, table: t, %s}, %s", db.URL(), options, keys))
}

// guest returns the database as a new user without rights.
func (db mysql) guest() mysql {
	db.Must("CREATE USER " + db.name)
	db.user = db.name
	return db
}

func TestMySQL(t *testing.T) {
	t.Parallel()
	var all sync.WaitGroup // they mostly wait, so more run at once than t.Parallel allows
	for _, version := range rig.MySQLVersions {
		all.Go(func() {
			t.Run(version, func(t *testing.T) { testMySQL(t, rig.StartMySQL(t, version, awkwardDefaults...)) })
		})
		all.Go(func() { t.Run(version+" Survives", func(t *testing.T) { mySurvives(t, rig.StartMySQL(t, version)) }) })
	}
	t.Run("failover", myFailover)
	all.Wait()
}

func testMySQL(t *testing.T, server *rig.MySQL) {
	for name, test := range map[string]func(*testing.T, mysql){
		"contract": sqlContract[mysql], "lost commits": sqlLostCommits[mysql], "racing writers": sqlRace[mysql], "restored log": sqlRestored[mysql],
		"strict": sqlStrict[mysql], "many tables": sqlManyTables[mysql], "no rows": sqlNoRows[mysql], "edits": sqlEdits[mysql],
		"outside changes": sqlOutside[mysql], "every type": myTypes, "existing types": myExistingTypes, "key types": myKeyTypes, "hostile names": myNames,
		"collations": myCollations, "second index": mySecondIndex, "last change wins": myLastChange, "rejections": myRejections, "large": myLarge,
		"fixes": myFixes, "rights": myRights, "null keys": myNullKeys, "repeated hour": myRepeatedHour, "foreign key": myForeignKey, "identity": myIdentity,
		"earlier results": sqlEarlierResults[mysql], "deadlock": myDeadlock, "server settings": mySettings,
	} {
		t.Run(name, func(t *testing.T) {
			db := mysql{server, t, "test", "root"}
			own := "db_" + strings.ReplaceAll(name, " ", "_")
			db.Must("CREATE DATABASE " + own)
			db.name = own
			test(t, db)
		})
	}
}

func mySurvives(t *testing.T, db *rig.MySQL) {
	survive(t, system{
		address: db.Address(), restart: db.Restart, tables: sqlTables{query: db.Query},
		midway: map[bool]string{true: "SET delivered", false: "SAVEPOINT part"}[db.MariaDB], // within a statement, and between two
		sink: func(address, table string) string {
			return fmt.Sprintf(`mysql: {url: "mysql://root@%s/test?ssl-mode=DISABLED", table: %s, create: true, writers: 2, batch: {every: 100ms}}`, address, table)
		},
	})
}

// A restored disk and a promoted replica each lack a delivery.
func myFailover(t *testing.T) {
	primary := rig.StartMySQL(t, rig.MariaDB)
	const sink = "totals: {from: sums, mysql: {url: %q, table: t, create: true, writers: 2}}"
	g := newGrowing(t, fmt.Sprintf(sink, primary.URL()))
	g.command("run", true)
	restore, replica := primary.Backup(), primary.StartReplica(t)
	replica.CatchUp(primary)
	replica.Promote()
	g.add("1,4\n4,4")
	g.command("run", true)
	restore()
	for _, db := range []*rig.MySQL{primary, replica} {
		g.sinks = fmt.Sprintf(sink, db.URL())
		g.command("run", true, "sending them again")
		expect(t, db, "SELECT count(*), sum(n) FROM t", "4|14")
	}
}

func myNames(t *testing.T, db mysql) {
	s := newSubject(t, "mysql", "'k`; --': string, '%s ?,''\\': int64", "table: {key: ['k`; --']}", fmt.Sprintf("mysql: {url: %q, table: '`a``; %%s`.`''\\`'}", db.URL()))
	s.schema = "k: string, v: int64"
	s.repair(db, "CREATE DATABASE", "CREATE TABLE")
	s.send(`{"k":"a","v":1}`, `{"k":"b","v":1}`)
	s.send(`{"k":"a","v":4}`, `-{"k":"b","v":1}`)
	expect(t, db, "SELECT * FROM `a``; %s`.`'\\`", "a|4")
}

func myLastChange(t *testing.T, db mysql) {
	db.Must("CREATE TABLE t (K varbinary(9) PRIMARY KEY, v int NOT NULL, note char(4) DEFAULT 'new'); INSERT INTO t VALUES ('a', 0, 'kept'), ('gone', 0, 'kept')")
	s := db.sink("v: int64|null, k: string|null", "table: k", "", "")
	s.deliver(sinktest.Delivery(
		s.rows(`{"k":"a","v":1}`, `-{"k":"a","v":1}`, `{"k":"a","v":2}`, `{"k":"b","v":1}`, `-{"k":"gone"}`, `-{"k":"never"}`),
		s.rows(`-{"k":"b"}`, `{"k":"c","v":3}`, `{"v":1}`, `-{}`, `{"k":"d"}`)), "1/2: key cannot be null", "1/4: NOT NULL")
	expect(t, db, "SELECT * FROM t ORDER BY k", "a|2|kept", "c|3|new")
}

// With a second unique index, an upsert changed the row of another key.
func mySecondIndex(t *testing.T, db mysql) {
	db.Must("CREATE TABLE t (n int AUTO_INCREMENT PRIMARY KEY, id int UNIQUE, email char(1) UNIQUE, UNIQUE wider (email, id))")
	s := db.sink(emails, "table: id", "", "")
	s.refuses("second unique index")
	s.repair(db, "DROP INDEX `email`", "BIGINT NOT NULL AUTO_INCREMENT")
	sink, d := s.open(), sinktest.Delivery(s.rows(changes("1a 2a")...), s.rows(changes("2b")...), s.rows(changes("3a")...))
	for i := range int64(2) {
		if _, err := sinktest.Deliver(t, sink, part(d, i, i+1)); err != nil {
			t.Fatal(err)
		}
	}
	db.Must("ALTER TABLE t ADD UNIQUE later (email)")
	if _, err := sinktest.Deliver(t, sink, part(d, 2, 3)); !strings.Contains(fmt.Sprint(err), "`later`") {
		t.Errorf("got %v", err)
	}
	expect(t, db, "SELECT id, email FROM t ORDER BY id", "1|a", "2|b")
}

func myRejections(t *testing.T, db mysql) {
	for keys, conflicts := range map[string][]string{"": {"1/2: 1452", "1/4: 1062"}, "key: n": nil} {
		db.Must(`CREATE TABLE t (n int PRIMARY KEY, parent int, CONSTRAINT positive CHECK (n > 0), FOREIGN KEY (parent) REFERENCES t (n));
			CREATE TRIGGER picky BEFORE INSERT ON t FOR EACH ROW IF NEW.n = 13 THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'unlucky'; END IF`)
		s := db.sink("n: int64, parent: int64|null", "", keys, "")
		d := sinktest.Delivery(s.rows(`{"n":1}`, `{"n":-3}`), s.rows(`{"n":4,"parent":9}`, `{"n":13}`, `{"n":6,"parent":5}`, `{"n":5}`, `{"n":1}`))
		rejected := append([]string{"0/1: positive", "1/0: 1452", "1/1: unlucky"}, conflicts...)
		s.deliver(d, rejected...)
		db.Must("ALTER TABLE t DROP CONSTRAINT positive; DROP TRIGGER picky; INSERT INTO t VALUES (9, NULL)")
		s.deliver(d, rejected...) // they may be dead letters by now
		s.deliver(strict(d), conflicts[len(conflicts)/2:]...)
		expect(t, db, "SELECT GROUP_CONCAT(n ORDER BY n) FROM t; DROP TABLE t", "-3,1,4,5,6,9,13")
	}
}

// The rows, the deletes and the rejections each exceed max_allowed_packet or a statement.
func myLarge(t *testing.T, db mysql) {
	db.Must("CREATE TABLE t (a int, b int, pad longtext NOT NULL, PRIMARY KEY (a, b), CHECK (b <> 2999))")
	s := db.sink("a: int64, b: int64, pad: string|null", "table: {key: [a, b]}", "", "")
	row := func(b, size int) string {
		return fmt.Sprintf(`{"a":1,"b":%d,"pad":"%s"}`, b, strings.Repeat("x", size))
	}
	rows, deletes := []string{row(-1, 1<<19), row(-2, 1<<19-300)}, []string(nil)
	for b := range 3000 {
		rows, deletes = append(rows, row(b, 800)), append(deletes, "-"+row(b+1, 0))
	}
	s.deliver(sinktest.Delivery(s.rows(rows...)), "0/0: max_allowed_packet", "0/3001: error")
	expect(t, db, "SELECT count(*) FROM t", "3000")
	s.send(deletes...)
	expect(t, db, "SELECT b FROM t ORDER BY b", "-2", "0")
	d := sinktest.Delivery(s.rows(slices.Repeat([]string{`{"a":1,"b":1}`}, 20_000)...))
	for range 2 {
		s.deliver(d, slices.Repeat([]string{"0/ NOT NULL"}, 20_000)...)
	}
}

func myFixes(t *testing.T, db mysql) {
	s := db.sink("k: string, v: decimal(2), w: string", "table: k", "", "")
	s.refuses("create is not set")
	db.Must("CREATE VIEW t AS SELECT 1 AS k")
	s.refuses("is a view")
	db.Must("DROP VIEW t; CREATE TABLE t (k text, v date, other int NOT NULL, PRIMARY KEY (k(3))) ENGINE = MyISAM")
	s.refuses("has no column")
	s.repair(db, "ENGINE = InnoDB", "ADD COLUMN `w`", "DECIMAL(18,2)", "MODIFY `other`", "ADD UNIQUE", "DROP INDEX `PRIMARY`")
	s.send(`{"k":"long1","v":2,"w":"😀"}`, `{"k":"long2","v":2,"w":""}`)
	expect(t, db, "SELECT * FROM t ORDER BY k; ALTER TABLE t DROP v, ADD v int AS (1)", "long1|2.00||😀", "long2|2.00||")
	s.refuses("is generated")
}

func myRights(t *testing.T, db mysql) {
	s := db.guest().sink(emails, "table: id", "", "create: true")
	s.refuses("lacks rights")
	s.repair(db, "GRANT SELECT, INSERT, UPDATE, DELETE, CREATE ON", "GRANT SELECT, INSERT, UPDATE, CREATE ON")
	expect(t, db, "SHOW TABLES")
	d := sinktest.Delivery(s.rows(`{"id":1,"email":"a"}`, `-{"id":2,"email":""}`))
	s.deliver(d)
	for _, right := range []string{"SELECT", "INSERT", "UPDATE", "DELETE"} {
		db.Must("REVOKE " + right + " ON t FROM " + db.name)
		s.repair(db, "GRANT "+right+" ON")
	}
	db.Must("REVOKE ALL ON t FROM " + db.name)
	if f, err := s.verify(d); f.Broken || !strings.Contains(fmt.Sprint(err), "GRANT SELECT") {
		t.Errorf("a hidden table: got %+v, %v", f, err)
	}
}

// verify compares the target with a complete delivery.
func (s subject) verify(d connectors.Delivery) (connectors.Finding, error) {
	return s.plan.Outbox.Verify(s.t.Context(), connectors.Env{Pipeline: "test"}, connectors.Delivered{UID: d.UID, To: d.To, Open: d.To})
}

func myIdentity(t *testing.T, db mysql) {
	s := db.sink(emails, "table: id", "", "create: true")
	d := sinktest.Delivery(s.rows(changes("1a 2b")...), s.rows(changes("2c")...), s.rows(`-{"id":1,"email":""}`))
	for i := range d.To {
		s.deliver(part(d, i, i+1))
	}
	for _, c := range []struct{ sql, want string }{
		{nextSecond + "CREATE TABLE copy LIKE t; INSERT INTO copy SELECT * FROM t; RENAME TABLE t TO old", "was dropped"},
		{"RENAME TABLE copy TO t", ""}, // as a dump or an online change of the schema
		{"ALTER TABLE t MODIFY id DECIMAL(30,2), MODIFY email VARCHAR(9)", ""},
		{"UPDATE t SET email = 'b'", "is not the table"}, // as an older dump
		{"ALTER TABLE t RENAME COLUMN email TO mail", ""},
		{"DELETE FROM t", "is not the table"},
		{"UPDATE millrace_deliveries SET witness = 'NOT TRUE'", ""}, // is not run
	} {
		db.Must(c.sql)
		if f, err := s.verify(d); err != nil || f.Broken != (c.want != "") || !strings.Contains(f.Reason, c.want) {
			t.Errorf("%s: got %+v, %v", c.sql, f, err)
		}
	}

	db.Must("DROP TABLE t; RENAME TABLE old TO t; ALTER TABLE t DROP PRIMARY KEY")
	s = db.sink(emails, "", "", "create: true")
	d = sinktest.Delivery(s.rows(changes("1a")...), s.rows(changes("2b")...))
	s.deliver(part(d, 0, 1))
	db.Must(nextSecond + "DROP TABLE t")
	_, err := sinktest.Deliver(t, s.open(), part(d, 1, 2))
	expectBroken(t, err, "is not the table")
}

func myForeignKey(t *testing.T, db mysql) {
	db.Must("CREATE TABLE parent (id bigint PRIMARY KEY); CREATE TABLE t (n bigint, CONSTRAINT link FOREIGN KEY (n) REFERENCES parent (id))")
	guest := db.guest()
	db.Must("GRANT SELECT, INSERT, UPDATE, DELETE, CREATE ON * TO " + db.name)
	warnsOfForeignKey(t, guest)
	guest.sink("n: int64", "", "", "replica: true").send(`{"n":1}`)
	expect(t, db, "SELECT * FROM t", "1")
}

// A deadlock ends the whole transaction, so nothing may follow it as if only a statement had failed.
func myDeadlock(t *testing.T, db mysql) {
	s := db.sink(emails, "table: id", "", "create: true")
	s.send(changes("1a 2a")...)
	rival, err := db.DB.BeginTx(t.Context(), nil)
	if err == nil {
		_, err = rival.Exec("USE " + db.name + strings.Repeat("; UPDATE t SET email = CONCAT(email, 'x') WHERE id = 2", 20)) // the lighter one is the victim
	}
	if err != nil {
		t.Fatal(err)
	}
	d, sink, ended := sinktest.Delivery(s.rows(changes("1b 2b")...)), s.open(), make(chan error, 1)
	go func() { ended <- sink.Deliver(t.Context(), d, nil) }()
	until(t, "the sink waits, or has given up", func() bool {
		return len(ended) > 0 || db.Must("SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED; SELECT email FROM t WHERE id = 1") == "b\n"
	})
	if _, err := rival.Exec("DELETE FROM t WHERE id = 1"); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; !errors.Is(err, connectors.ErrTransient) || rival.Rollback() != nil {
		t.Fatalf("got %v", err)
	}
	s.deliver(d)
	expect(t, db, "SELECT email FROM t", "b", "b")
}

func mySettings(t *testing.T, db mysql) {
	needsKey := map[bool]string{true: "innodb_force_primary_key", false: "sql_require_primary_key"}[db.MariaDB]
	defer db.Must("SET GLOBAL read_only = OFF, binlog_format = ROW, " + needsKey + " = OFF")
	db.Must("SET GLOBAL read_only = ON, binlog_format = STATEMENT, " + needsKey + " = ON")
	s := db.sink("n: int64|null", "table: n", "", "create: true")
	d := sinktest.Delivery(s.rows(`{"n":1}`, `{}`))
	_, verified := s.verify(d)
	if _, err := sinktest.Deliver(t, s.open(), d); !errors.Is(err, connectors.ErrTransient) || !errors.Is(verified, connectors.ErrTransient) {
		t.Errorf("a read-only server: got %v and %v", err, verified)
	}
	db.Must("SET GLOBAL read_only = OFF")
	s.deliver(d)
	expect(t, db, "SELECT count(millrace_row) FROM t", "2")
}
