//go:build unix

package mysql

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/millrace/millrace/conformance/changefeed"
	"github.com/millrace/millrace/conformance/rig"
)

var sourceTests = tests{
	"types": readsEveryType, "changes": readsEachKindOfChange, "large transaction": resumesWithinATransaction, "names": quotesNames,
	"partitions": readsAMovedRowOnce, "added source": addsAndRemovesSources, "added column": readsAnAddedColumn, "edits": judgesEdits,
	"rollbacks": dropsWhatIsRolledBack, "zero dates": readsZeroDates,
	"faults": namesFaults, "cascades": followsOrRefusesCascades, "real states": showsOnlyRealStates,
}

func readsEachKindOfChange(db *database) {
	const schema = "schema: {id: string, n: int64}"
	db.must("CREATE TABLE t (id varchar(8) PRIMARY KEY, n int); INSERT t VALUES ('a', 1)")
	f := db.feed()
	table, inserts, all := f.add("", schema+", table: id"), f.add("", schema), f.add("changes: all, snapshot: false", schema)
	f.CatchUp()
	db.must("UPDATE t SET n = 2; UPDATE t SET id = 'A'; BEGIN; INSERT t VALUES ('b', 3); SAVEPOINT s; DELETE FROM t; ROLLBACK TO s; COMMIT",
		"/* nightly */ TRUNCATE t; INSERT t VALUES ('c', 4)")
	table.expect("snapshot a|1", "update a|2", "delete a|(null)", "insert A|2", "insert b|3", "truncate", "insert c|4")
	inserts.expect("snapshot a|1", "insert b|3", "insert c|4")
	db.check(changefeed.Difference(all.Events, []string{"update a|2", "delete a|2", "insert A|2", "insert b|3", "insert c|4",
		"error {}: the table was truncated, and the server does not send the rows that it had"}))
	db.match(table.Reported(), "snapshot 1 of 0")
}

// resumesWithinATransaction also loses its connections under backpressure, as at the server's net_write_timeout.
func resumesWithinATransaction(db *database) {
	db.must(createPlain, "CREATE TABLE u LIKE t")
	f := db.feed()
	t, u := f.add("", plainStream), f.add("table: u", plainStream)
	f.CatchUp()
	db.must(db.either("SET binlog_transaction_compression = ON; BEGIN", "BEGIN"),
		"INSERT u VALUES (-1, 0); INSERT t SELECT i, 0 FROM test.numbers; INSERT u SELECT * FROM t; COMMIT")
	for _, interrupt := range []func(){f.Interrupt, db.disconnect} {
		if t.readSome(); !f.Partial {
			db.Fatal("a part of a transaction is whole")
		}
		interrupt()
	}
	db.must("INSERT t VALUES (-1, 0)")
	f.Until(func() bool { return t.Rows["-1"] != "" })
	t.compare("SELECT * FROM t")
	u.compare("SELECT * FROM u")
}

func quotesNames(db *database) {
	const table = "`a.b ``'%d é`"
	db.must("CREATE TABLE "+table+" (`Order` int PRIMARY KEY, a_b int)", "INSERT "+table+" VALUES (1, 2)")
	p := db.feed().add(fmt.Sprintf("table: %q", table), "schema: {order: int64, a: {b: int64}}, table: order")
	p.expect("snapshot 1|2")
	db.must("UPDATE "+table+" SET `order` = 3", "TRUNCATE "+table)
	p.expect("delete 1|(null)", "insert 3|2", "truncate")
}

func readsAMovedRowOnce(db *database) {
	db.must(createPlain + " PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (10))")
	f := db.feed()
	inserts, all := f.add("", plainStream), f.add("changes: all", plainStream)
	f.CatchUp()
	db.must("INSERT t VALUES (1, 50); ALTER TABLE t ADD PARTITION (PARTITION b VALUES LESS THAN (20)); UPDATE t SET id = 11; DELETE FROM t")
	all.expect("insert 1|50", "delete 1|50", "insert 11|50", "delete 11|50")
	f.Interrupt()
	f.Members = f.Members[:1]
	db.must("ALTER TABLE t DROP PARTITION a") // which a stream of new rows does not miss
	inserts.expect("insert 1|50")
}

func addsAndRemovesSources(db *database) {
	db.must(createPlain)
	f := db.feed()
	first := f.add("", plainTable)
	f.CatchUp()
	db.must("INSERT t VALUES (1, 1); CREATE TABLE u (id text); INSERT u VALUES ('old'); DROP TABLE u; CREATE TABLE u LIKE t; INSERT u VALUES (2, 2)")
	table, stream := f.add("table: u", plainTable), f.add("table: u", plainStream)
	f.OnWhole = func() {
		if len(first.Rows) == 0 || len(table.Rows) == 0 || len(stream.Rows) == 0 {
			db.Fatal("the changefeed is whole before all sources are at one place")
		}
	}
	first.expect("insert 1|1")
	f.Interrupt()
	f.Members = []*tap{stream}
	db.must("INSERT t VALUES (3, 3); INSERT u VALUES (4, 4)")
	stream.expect("snapshot 2|2", "insert 4|4")
	f.Members = []*tap{stream, table, first}
	table.expect("snapshot 2|2", "insert 4|4")
	db.check(changefeed.Difference(append(first.Events, stream.Events...), []string{"insert 3|3"}))
}

// readsAnAddedColumn: the changes that are older than the column take its present value, or are error rows in a stream.
func readsAnAddedColumn(db *database) {
	db.must("CREATE TABLE t (id int PRIMARY KEY); INSERT t VALUES (1), (2)")
	f := db.feed()
	table, stream := f.add("", "schema: {id: int64}, table: id"), f.add("snapshot: false", "schema: {id: int64}")
	f.CatchUp()
	db.must("DELETE FROM t; INSERT t VALUES (1), (3); DELETE FROM t WHERE id = 3; ALTER TABLE t ADD n int DEFAULT 7 FIRST; INSERT t VALUES (8, 4)")
	table.edit("", plainTable)
	stream.edit("snapshot: false", plainStream)
	clear(table.Rows) // as by --drop-state
	f.CatchUp()
	table.compare("SELECT id, n FROM t")
	db.check(changefeed.Difference(stream.Events, []string{"insert 4|8",
		`error {"id":"1"}: column n: the change is older than the column`, `error {"id":"3"}: column n: the change is older than the column`}))
}

func judgesEdits(db *database) {
	const keys = "schema: {day: timestamp, n: int64}, table: day"
	db.must("CREATE TABLE t (day date PRIMARY KEY, n int); CREATE TABLE u LIKE t; INSERT t VALUES ('2024-01-01', 1)")
	p := db.feed().add("snapshot: false", keys)
	p.expect()
	for options, reason := range map[string]string{"zone: Asia/Tokyo": "in the zone UTC", "table: u": "not the one"} {
		p.edit("snapshot: false, "+options, keys)
		if v := p.expectGap(reason); v != p.verdict() || !v.Reversible {
			db.Errorf("the run finds %+v, and plan %+v", v, p.verdict())
		}
	}
	p.edit("", keys)
	db.must("REVOKE ALL ON * FROM " + db.name)
	p.expectGap("has lost the right")
	db.must("GRANT ALL ON * TO " + db.name)
	db.match(p.verdict().Reason, "began with snapshot: false")
	p.mend(p.verdict())
	p.expect()
	p.compare("SELECT CONCAT(day, 'T00:00:00Z'), n FROM t")
}

func namesFaults(db *database) {
	db.must(createPlain, "CREATE VIEW v AS SELECT * FROM t; CREATE TABLE heap (id int, n int, s text CHARSET gbk) ENGINE MyISAM")
	for _, c := range [][3]string{
		{"table: missing", plainTable, "has no table"},
		{"table: v", plainTable, "is not a table"},
		{"", "schema: {idd: int64}", "has no column idd"},
		{"", "schema: {n: date}", `declare it int64\|null`},
		{"", plainStream + ", table: n", `key: \[id\]`},
		{"table: heap", "schema: {s: string}", "character set gbk"},
	} {
		p := db.feed().add(c[0], c[1])
		db.match(p.lint(), c[2])
		db.match(fmt.Sprint(p.ReadUntil(p.CaughtUp)), c[2])
	}
	p := db.feed().add("table: heap", plainTable)
	db.obey(p.lint())
	db.match(p.lint(), "<nil>")
	db.match(p.Reported(), "keeps its binlog files (for 30 days|until someone purges them)")
	p.expect()
}

func TestCascadesBeforeMySQL9(t *testing.T) {
	t.Parallel()
	followsOrRefusesCascades(newDatabase(t, rig.StartMySQL(t, rig.MySQL8)))
}

func followsOrRefusesCascades(db *database) {
	db.must(createPlain, "CREATE TABLE parent (id int PRIMARY KEY); INSERT parent VALUES (1), (2); INSERT t VALUES (1, 1), (2, 2)")
	p := db.feed().add("cascades: refuse", plainTable)
	p.CatchUp()
	db.must("ALTER TABLE t ADD CONSTRAINT owner FOREIGN KEY (n) REFERENCES parent (id) ON DELETE CASCADE ON UPDATE CASCADE",
		"DELETE FROM parent WHERE id = 1; UPDATE parent SET id = 3")
	if db.server.Version != rig.MySQL9 {
		v := p.expectGap("foreign key owner .* cascades: ignore")
		db.match(p.lint(), "foreign key owner .* cascades: ignore")
		db.match(db.feed().add("", plainStream).lint(), "<nil>")
		p.edit("cascades: ignore", plainTable)
		p.mend(v)
	}
	p.CatchUp()
	p.compare("SELECT * FROM t")
}

// showsOnlyRealStates interrupts the reader ten times. Each transaction adds to two tables what it logs in a third.
func showsOnlyRealStates(db *database) {
	db.must(createPlain, "CREATE TABLE u LIKE t; CREATE TABLE log (id serial, n int); INSERT t SELECT i, 0 FROM test.numbers; INSERT u VALUES (0, 0); INSERT log (n) SELECT n FROM t")
	f := db.feed()
	log, t, u := f.add("table: log", plainStream), f.add("", plainTable), f.add("table: u", plainTable)
	sum := func(p *tap) (sum int) {
		for key, row := range p.Rows {
			n, _ := strconv.Atoi(row[len(key)+1:])
			sum += n
		}
		return sum
	}
	states := map[int]bool{}
	f.OnWhole = func() {
		if states[sum(u)] = true; len(t.Rows) != 10000 || sum(t) != sum(u) || sum(log) != sum(u) {
			db.Fatalf("a whole state has %d rows, and the sums %d, %d and %d", len(t.Rows), sum(t), sum(u), sum(log))
		}
	}
	stop := db.churn(`SET @id = FLOOR(RAND() * 10000), @n = CEIL(RAND() * 99);
		UPDATE t SET n = n + @n, id = -id WHERE id IN (@id, -@id); INSERT log (n) VALUES (@n); UPDATE u SET n = n + @n`)
	for range 10 {
		had := len(t.Events) + len(log.Events)
		f.Until(func() bool { return len(t.Events)+len(log.Events) > had })
		f.Interrupt()
	}
	f.Until(func() bool { return len(states) >= 5 })
	stop()
	f.CatchUp()
	t.compare("SELECT * FROM t")
	log.compare("SELECT * FROM log")
}

// dropsWhatIsRolledBack: beside a temporary table, MariaDB logs such rows, and each time the source needed a new snapshot.
func dropsWhatIsRolledBack(db *database) {
	const begin = "BEGIN; INSERT u VALUES (1); CREATE TEMPORARY TABLE scratch (i int); "
	db.must(createPlain, "CREATE TABLE u (n int)")
	f := db.feed()
	p := f.add("", plainTable)
	p.expect()
	db.must(begin + "INSERT t VALUES (1, 0); ROLLBACK")
	db.must(begin + "INSERT t VALUES (2, 0); SAVEPOINT a; INSERT t VALUES (3, 0); SAVEPOINT b; DELETE FROM t; SAVEPOINT c; ROLLBACK TO B; " +
		"INSERT t VALUES (4, 0); ROLLBACK TO b; INSERT t VALUES (5, 0); SAVEPOINT a; DELETE FROM t; ROLLBACK TO a; COMMIT")
	db.must("BEGIN; SAVEPOINT a; INSERT t VALUES (6, 0); CREATE TEMPORARY TABLE scratch (i int); ROLLBACK TO a; INSERT t VALUES (7, 0); COMMIT")
	p.expect("insert 2|0", "insert 3|0", "insert 5|0", "insert 7|0")

	db.must(begin + "SAVEPOINT a; DELETE FROM t; ROLLBACK TO a; INSERT t SELECT i + 10, 0 FROM test.numbers; SAVEPOINT b; DELETE FROM t LIMIT 1; ROLLBACK TO b; COMMIT")
	f.Until(func() bool { return len(p.Events) > 1000 })
	p.edit("", plainTable) // so that it resumes within the transaction
	f.CatchUp()
	p.compare("SELECT * FROM t")
	if db.server.MariaDB {
		db.must(begin + "DELETE FROM t; ROLLBACK")
		f.expectGap("rolled back after the source had sent them")
	}
}

func readsZeroDates(db *database) {
	const insert = "SET sql_mode = ''; INSERT t VALUES (%d, '2026-00-00', 0, 0)"
	db.must("CREATE TABLE t (id int PRIMARY KEY, a date, b datetime(3), c timestamp NULL)", fmt.Sprintf(insert, 1))
	p := db.feed().add("zero_dates: as_null", "schema: {id: int64, a: date|null, b: timestamp|null, c: timestamp|null}, table: id")
	p.CatchUp()
	db.must(fmt.Sprintf(insert, 2))
	p.expect("snapshot 1|(null)|(null)|(null)", "insert 2|(null)|(null)|(null)")
}
