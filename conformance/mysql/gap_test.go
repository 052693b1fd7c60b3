//go:build unix

package mysql

import (
	"strings"

	"github.com/millrace/millrace/conformance/changefeed"
	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
)

// migrationTests make a change between two inserts, while one source reads and another is stopped.
func migrationTests() tests {
	all := tests{}
	for name, c := range map[string]struct{ sql, doubt string }{
		"other columns": {"ALTER TABLE t ADD x int DEFAULT 5 FIRST, DROP unused, ADD INDEX (s); OPTIMIZE TABLE t", ""},
		"text, labels":  {"ALTER TABLE t MODIFY s varchar(300) DEFAULT 'abc', MODIFY m enum('calm', 'glad') DEFAULT 'glad'", ""},
		"bigint":        {"ALTER TABLE t MODIFY id bigint", "the column id was altered"},
		"more digits":   {"ALTER TABLE t MODIFY d decimal(12,2) DEFAULT 1.25", "the column d was altered"},
		"cut text":      {"SET sql_mode = ''; ALTER TABLE t MODIFY s varchar(1); ALTER TABLE t MODIFY s varchar(3) DEFAULT 'abc'", "the column s was altered"},
		"other key":     {"ALTER TABLE t ADD UNIQUE (unused); CREATE UNIQUE INDEX pair ON t (id, s)", ""},
		"swap":          {"CREATE TABLE u LIKE t; ALTER TABLE u MODIFY id bigint; INSERT u SELECT * FROM t; RENAME TABLE t TO old, u TO t; DROP TABLE old", ""},
	} {
		all["migration: "+name] = func(db *database) {
			const keys = "schema: {id: int64, d: decimal(2), s: string, m: string}, table: id"
			db.must("CREATE TABLE t (id int PRIMARY KEY, unused int, d decimal(4,2) DEFAULT 1.25, s varchar(3) DEFAULT 'abc', m enum('glad') DEFAULT 'glad')")
			running, stopped := db.feed().add("swaps: follow", keys), db.feed().add("swaps: follow", keys)
			running.expect()
			stopped.Pos = running.Pos
			db.must("INSERT t (id) VALUES (1)", c.sql, "INSERT t (id) VALUES (2)")
			for _, p := range []*tap{running, stopped} {
				p.Until(func() bool { return len(p.Events) >= 2 })
				db.check(changefeed.Difference(p.Events, []string{"insert 1|1.25|abc|glad", "insert 2|1.25|abc|glad"}))
				if !p.Says(c.doubt)() || p.Says("WARN")() != (c.doubt != "") {
					db.Errorf("the source has reported %q", p.Reported())
				}
			}
		}
	}
	// A running source would find these in the catalog, or not, depending on when it looks.
	for name, c := range map[string]struct{ sql, doubt string }{
		"bytes":     {"ALTER TABLE t MODIFY s varbinary(12); ALTER TABLE t MODIFY s varchar(3) CHARSET utf8mb4", "the column s was altered"},
		"all bytes": {"ALTER TABLE t CONVERT TO CHARACTER SET binary; ALTER TABLE t MODIFY s varchar(3) CHARSET utf8mb4", "the column s was altered"},
		"number":    {"UPDATE t SET s = '007'; ALTER TABLE t MODIFY s int; ALTER TABLE t MODIFY s varchar(3)", "the column s was altered"},
		"wider key": {`ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (id, s); INSERT t VALUES (1, 'x'); DELETE FROM t WHERE s = 'x';
			ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (id)`, "key was defined anew"},
	} {
		all["migration: undone, "+name] = func(db *database) {
			db.must("CREATE TABLE t (id int PRIMARY KEY, s varchar(3) CHARSET latin1); INSERT t VALUES (1, _latin1 X'c3a9')")
			p := db.feed().add("", "schema: {id: int64, s: string}, table: id")
			p.CatchUp()
			p.Interrupt()
			db.must(c.sql)
			p.CatchUp()
			db.match(p.Reported(), c.doubt)
			p.mend(connectors.Verdict{Reason: c.doubt})
			p.CatchUp()
			p.compare("SELECT * FROM t")
		}
	}
	return all
}

// gapTests lose changes of a table whose column n has a type. planned is set if the catalog shows the loss.
func gapTests(server *rig.MySQL) tests {
	type gap struct {
		sqlType, sql, reason string
		planned              bool
	}
	gaps := map[string]gap{
		"table recreated":   {"int", "DROP TABLE t; " + createPlain, "DROP TABLE|was dropped or renamed", false},
		"table renamed":     {"int", "RENAME TABLE t TO u; DELETE FROM u; RENAME TABLE u TO t", "RENAME TABLE has changed|was dropped or renamed", false},
		"partition dropped": {"int", "ALTER TABLE t PARTITION BY LIST (id) (PARTITION a VALUES IN (1), PARTITION b VALUES IN (9)); ALTER TABLE t DROP PARTITION a", "DROP PARTITION", false},
		"exchanged":         {"int", "CREATE TABLE u LIKE t; ALTER TABLE u PARTITION BY HASH (id); ALTER TABLE u EXCHANGE PARTITION p0 WITH TABLE t", "EXCHANGE PARTITION", false},
		"column retyped":    {"decimal(4,1)", "UPDATE t SET n = 1.5; ALTER TABLE t MODIFY n int", "n has changed its type", true},
		"column recreated":  {"int", "ALTER TABLE t DROP n, ADD n int DEFAULT 7", "n has changed its type or was recreated", false},
		"label renamed":     {"enum('a', '9')", "ALTER TABLE t MODIFY n enum('A', '9')", "n has changed its type", true},
		"statement":         {"int", "SET binlog_format = STATEMENT; UPDATE t SET n = 2", "binlog_format was not ROW", false},
		"short image":       {"int", "SET binlog_row_image = MINIMAL; UPDATE t SET id = 2", "binlog_row_image was not FULL", false},
		"XA":                {"int", "XA START 'x'; DELETE FROM t; XA END 'x'; XA PREPARE 'x'; XA ROLLBACK 'x'", "an XA transaction", false},
	}
	if !server.MariaDB {
		gaps["partial JSON"] = gap{"json", "UPDATE t SET n = JSON_ARRAY(1, SPACE(99)); SET binlog_row_value_options = PARTIAL_JSON; UPDATE t SET n = JSON_SET(n, '$[0]', 2)", "PARTIAL_JSON", false}
	}
	all := tests{"gap: column dropped": continuesWithoutADroppedColumn, "gap: trigger": doubtsAStatementOnAnotherTable, "gap: prepared": noticesAPreparedTransaction}
	for name, c := range gaps {
		all["gap: "+name] = func(db *database) {
			db.expectLoss(c.sqlType, c.reason, c.planned, func(*feed) { db.must(c.sql) }, func() {})
		}
	}
	return all
}

// expectLoss has a table and a stream stop after an event, and continue after the remedy.
func (db *database) expectLoss(sqlType, reason string, planned bool, event func(*feed), correct func()) {
	const schema = "schema: {id: int64, n: string}"
	db.must("CREATE TABLE t (id int PRIMARY KEY, n " + sqlType + "); INSERT t VALUES (1, '1')")
	f := db.feed()
	table, stream := f.add("", schema+", table: id"), f.add("changes: all", schema)
	f.CatchUp()
	event(f)
	if f.IsOpen() { // first while it runs
		f.expectGap(reason)
	}
	v := f.expectGap(reason)
	if planned && table.verdict() != v {
		db.Errorf("the run finds %+v, and plan %+v", v, table.verdict())
	}
	correct()
	table.mend(v)
	stream.mend(v)
	db.must("INSERT t VALUES (9, '9')")
	f.CatchUp()
	table.compare("SELECT * FROM t")
	db.match(strings.Join(stream.Events, ","), `^snapshot 1[^9]*insert 9\|9$`)
}

func continuesWithoutADroppedColumn(db *database) {
	db.must(createPlain)
	p := db.feed().add("", plainStream)
	p.expect()
	db.must("ALTER TABLE t DROP n; INSERT t VALUES (1)")
	if v := p.expectGap("was dropped or renamed"); !v.Reversible || v.Undo != "remove it from the schema" {
		db.Errorf("the verdict is %+v", v)
	}
	p.edit("", "schema: {id: int64}")
	p.expect("insert 1")
}

func doubtsAStatementOnAnotherTable(db *database) {
	db.must(createPlain, "CREATE TABLE u (id int); CREATE TRIGGER copy AFTER INSERT ON u FOR EACH ROW INSERT t VALUES (NEW.id, 0)")
	p := db.feed().add("", plainTable)
	p.expect()
	db.must("SET binlog_format = STATEMENT; INSERT u VALUES (1)")
	p.expect()
	db.match(p.Reported(), "through a trigger")
}

// noticesAPreparedTransaction: its rows precede the snapshot in the binlog, but the snapshot does not see them.
func noticesAPreparedTransaction(db *database) {
	db.must(createPlain)
	run, p := db.session(), db.feed().add("", plainTable)
	run("XA START 'p'; INSERT t VALUES (1, 1); XA END 'p'; XA PREPARE 'p'")
	p.Until(p.Says(db.either("waits for an open transaction", "an XA transaction was prepared")))
	if run("XA COMMIT 'p'"); !db.server.MariaDB {
		p.expect("snapshot 1|1")
	}
}
