//go:build unix

package mysql

import (
	"fmt"

	"github.com/millrace/millrace/connectors"
)

// snapshotTests interrupt a snapshot after each chunk, and change rows on both sides of its last key.
func snapshotTests() tests {
	all := tests{"snapshot: no key": resumesWithoutAKey, "snapshot: truncated": followsATruncateInASnapshot,
		"snapshot: another order": stopsIfTheOrderChanges, "snapshot: blocks nobody": blocksNobody, "snapshot: replayed": replaysAnUnfinishedSnapshot,
		"snapshot: empty": beginsAgainWithoutRows}
	for name, c := range map[string]struct{ columns, declared, key, values string }{
		"text":     {"a varchar(40) PRIMARY KEY", "a: string", "a", "CONCAT(ELT(i % 5 + 1, 'a', 'B', 'é', 'Z', '_'), HEX(CRC32(i)))"},
		"compound": {"a enum('z', 'a', 'm'), b datetime(1), PRIMARY KEY (a, b DESC)", "a: string, b: string", "[b, a]", "i % 3 + 1, '2024-01-01' + INTERVAL i * 7919 % 20011 SECOND"},
		"unique":   {"a char(1) CHARSET latin1 NOT NULL, b bigint unsigned NOT NULL, UNIQUE (a, b)", "a: string, b: string", "[a, b]", "ELT(i % 3 + 1, 'ä', 'b', 'B'), ~0 - i * 7919 % 20011"},
	} {
		all["snapshot: "+name] = func(db *database) {
			schema := "schema: {" + c.declared + ", n: int64}"
			insert := func(from, rows int) {
				db.must(fmt.Sprintf("INSERT u SELECT %s, i FROM (SELECT i + %d AS i FROM test.numbers WHERE i < %d) s; INSERT t SELECT * FROM u WHERE n >= %[2]d", c.values, from, rows))
			}
			db.must("CREATE TABLE t (" + c.columns + ", n int); CREATE TABLE u LIKE t")
			insert(0, 9000)
			table, stream := db.feed().add("", schema+", table: {key: "+c.key+"}"), db.feed().add("table: u", schema)
			for round := range 3 {
				for _, p := range []*tap{table, stream} {
					p.readSome()
					p.Interrupt()
				}
				insert(9000+200*round, 200)
				db.must(fmt.Sprintf("DELETE FROM t WHERE n %% 97 = %d; UPDATE t SET n = n + 1 WHERE n %% 89 = %[1]d; UPDATE t SET a = UPPER(a) WHERE n %% 83 = %[1]d", round))
			}
			table.CatchUp()
			table.compare("SELECT * FROM t")
			stream.CatchUp()
			stream.compare("SELECT * FROM u")
		}
	}
	return all
}

// interruptedSnapshot returns a source that has read the first chunk of the table t.
func (db *database) interruptedSnapshot(create, keys string) *tap {
	db.must(create, "INSERT t SELECT i, i % 7 FROM test.numbers WHERE i < 5000")
	p := db.feed().add("", keys)
	p.readSome()
	p.Interrupt()
	return p
}

func resumesWithoutAKey(db *database) {
	p := db.interruptedSnapshot("CREATE TABLE t (id int, n int, INDEX (n, id))", plainStream)
	interrupted := p.Pos
	db.must("INSERT t VALUES (0, 0), (0, 0)")
	p.CatchUp()
	p.compare("SELECT * FROM t")

	p.Interrupt()
	p.Pos, p.Events = interrupted, nil
	db.must("DELETE FROM t WHERE id = 1")
	p.mend(p.expectGap("the table has no key"))
	p.expect("insert 0|0", "insert 0|0")
	db.match(p.Reported(), "the rest of the interrupted snapshot is skipped")
}

func followsATruncateInASnapshot(db *database) {
	p := db.interruptedSnapshot(createPlain, plainTable)
	db.must("TRUNCATE t; INSERT t VALUES (1, 1), (4999, 1)")
	p.CatchUp()
	p.compare("SELECT * FROM t")
}

// blocksNobody: a migration of any of the snapshot's tables waited for as long as the pipeline took no rows.
func blocksNobody(db *database) {
	db.must(createPlain, "CREATE TABLE u LIKE t; INSERT t SELECT i, 0 FROM test.numbers WHERE i < 9000; INSERT u VALUES (1, 1)")
	for _, migration := range []string{"TRUNCATE u; INSERT u VALUES (2, 2)", "ALTER TABLE t ADD extra int; UPDATE t SET n = 1 WHERE id IN (1, 8999)"} {
		f := db.feed()
		t, u := f.add("", plainTable), f.add("table: u", plainTable)
		t.readSome()
		db.must(migration)
		f.CatchUp()
		t.compare("SELECT id, n FROM t")
		u.compare("SELECT * FROM u")
	}
}

func stopsIfTheOrderChanges(db *database) {
	p := db.interruptedSnapshot("CREATE TABLE t (id varchar(8) PRIMARY KEY, n int)", "schema: {id: string, n: int64}, table: id")
	db.must("ALTER TABLE t MODIFY id varchar(8) COLLATE utf8mb4_bin")
	p.mend(p.expectGap("key has changed during its snapshot"))
	p.expect()
	p.compare("SELECT * FROM t")
}

func beginsAgainWithoutRows(db *database) {
	db.must("CREATE TABLE t (id int PRIMARY KEY)")
	p := db.feed().add("", "schema: {id: int64}, table: id")
	p.expect()
	p.mend(connectors.Verdict{})
	db.must("ALTER TABLE t ADD n int; INSERT t (id) VALUES (1); UPDATE t SET n = 7; ALTER TABLE t MODIFY n int NOT NULL")
	p.edit("", plainTable)
	p.expect("snapshot 1|7")
}

func replaysAnUnfinishedSnapshot(db *database) {
	p := db.interruptedSnapshot(createPlain, plainTable)
	db.must("DELETE FROM t WHERE id = 1")
	p.mend(connectors.Verdict{})
	db.must("DELETE FROM t WHERE id IN (2, 4999)")
	p.CatchUp()
	p.compare("SELECT * FROM t")
}
