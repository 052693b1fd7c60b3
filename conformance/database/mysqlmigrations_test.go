//go:build unix

package database

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

var fromMySQL = []string{"mariadb-postgres", "mysql8-postgres"}

// mysqlMigrations each get a table of their own, for which @ stands.
var mysqlMigrations = []struct {
	statements string
	snapshot   bool
}{
	{"ALTER TABLE @ ADD x int FIRST, ADD y json, ADD z timestamp NULL", false},
	{"ALTER TABLE @ ADD COLUMN `x` integer DEFAULT -7 NOT NULL; ALTER TABLE @ ALTER COLUMN x DROP DEFAULT; ALTER TABLE @ ALTER x SET DEFAULT 9", false},
	{"ALTER TABLE @ ADD (u varchar(9) NOT NULL DEFAULT '', v bool DEFAULT TRUE, w decimal(30,4) DEFAULT 1.5), ADD x char(3) DEFAULT 'abc', ADD INDEX (a)", false},
	{"ALTER TABLE @ ADD v enum('p','q') DEFAULT 'q', ADD w date DEFAULT '2024-02-29', ADD x datetime(6) DEFAULT '2024-01-01 10:00:00.25', ADD y double DEFAULT 0.1", false},
	{"ALTER TABLE @ ADD x int NOT NULL, ADD y text NOT NULL; ALTER TABLE @ MODIFY x int, MODIFY y text", false},
	{"ALTER TABLE @ ADD x int; UPDATE @ SET x = a; ALTER TABLE @ MODIFY x int NOT NULL DEFAULT 0", false},
	{"SET sql_mode = ''; ALTER TABLE @ ADD x datetime NOT NULL DEFAULT '0000-00-00 00:00:00'; ALTER TABLE @ ALTER x SET DEFAULT '2020-01-01'", false},
	{"ALTER TABLE @ RENAME COLUMN a TO x; UPDATE @ SET x = 77 WHERE id = 2; ALTER TABLE @ CHANGE x y bigint", false},
	{"ALTER TABLE @ CHANGE a A int COMMENT 'louder'", false},
	{"ALTER TABLE @ DROP a", false},
	{"ALTER TABLE @ MODIFY s varchar(500); UPDATE @ SET s = repeat('x', 500) WHERE id = 2; ALTER TABLE @ MODIFY s longtext", false},
	{"ALTER TABLE @ MODIFY e enum('on','off','new'); UPDATE @ SET e = 'new' WHERE id = 2", false},
	{"RENAME TABLE @ TO @b; DELETE FROM @b WHERE id = 2; ALTER TABLE @b DROP a, RENAME TO @c; UPDATE @c SET s = 'c'; RENAME TABLE @c TO @", false},
	{"CREATE UNIQUE INDEX i ON @ (a); ALTER TABLE @ DROP INDEX i, ENGINE = InnoDB; OPTIMIZE TABLE @", false},
	{"TRUNCATE @", false},

	{"ALTER TABLE @ ADD x datetime DEFAULT CURRENT_TIMESTAMP", true},
	{"ALTER TABLE @ ADD x int DEFAULT (a + 1)", true},
	{"ALTER TABLE @ ADD x int AS (a * 2) VIRTUAL", true},
	{"ALTER TABLE @ ADD x serial", true},
	{"ALTER TABLE @ ADD x decimal(4,1) DEFAULT 1.26", true},
	{`ALTER TABLE @ ADD x varchar(9) DEFAULT 'a\tb'`, true},
	{"ALTER TABLE @ ADD x enum('p','q') NOT NULL", true},
	{"ALTER TABLE @ MODIFY a varchar(20)", true},
	{"ALTER TABLE @ MODIFY d decimal(10,0); ALTER TABLE @ MODIFY d decimal(10,2)", true},
	{"SET sql_mode = ''; ALTER TABLE @ MODIFY s varchar(1); ALTER TABLE @ MODIFY s varchar(20)", true},
	{"ALTER TABLE @ MODIFY s blob; ALTER TABLE @ MODIFY s text CHARACTER SET latin1", true},
	{"ALTER TABLE @ MODIFY e enum('ON','off')", true},
	{"ALTER TABLE @ DROP a, ADD a int DEFAULT 5", true},
	{"ALTER TABLE @ CHANGE a b int, CHANGE b a int", true},
	{"ALTER TABLE @ DROP PRIMARY KEY, ADD PRIMARY KEY (id, b); INSERT @ (id, b) VALUES (1, 99)", true},
	{"ALTER TABLE @ DROP PRIMARY KEY; INSERT @ (id, b) VALUES (1, 99); DELETE FROM @ WHERE b = 99; ALTER TABLE @ ADD PRIMARY KEY (id)", true},
	{"ALTER TABLE @ DROP PRIMARY KEY; INSERT @ SELECT * FROM @", true},
	{"ALTER TABLE @ PARTITION BY RANGE (id) (PARTITION p VALUES LESS THAN (3), PARTITION q VALUES LESS THAN MAXVALUE); ALTER TABLE @ DROP PARTITION p", true},
	{"CREATE TABLE @b LIKE @; INSERT @b (id) VALUES (8); ALTER TABLE @ PARTITION BY HASH (id) PARTITIONS 2; ALTER TABLE @ EXCHANGE PARTITION p0 WITH TABLE @b", true},
	{"CREATE TABLE @b LIKE @; INSERT @b (id) VALUES (8); RENAME TABLE @ TO @c, @b TO @, @c TO @b", true},
	{"SET binlog_format = STATEMENT; UPDATE @ SET a = 0", true},
	{"SET binlog_row_image = MINIMAL; UPDATE @ SET a = 0", true},
	{"SET sql_log_bin = 0; ALTER TABLE @ ADD x int DEFAULT 4", true},
	// As gh-ost does it:
	{`CREATE TABLE _@_ghc (id int PRIMARY KEY); CREATE TABLE _@_gho LIKE @; ALTER TABLE _@_gho MODIFY d int; INSERT _@_gho SELECT * FROM @;
		rename /* gh-ost */ table test.@ to test._@_del, test._@_gho to test.@; DROP TABLE _@_ghc, _@_del`, true},
	// As pt-online-schema-change does it:
	{`CREATE TABLE _@_new LIKE @; ALTER TABLE _@_new ADD x int DEFAULT 3; INSERT _@_new SELECT *, 3 FROM @;
		CREATE TRIGGER pt_osc_@ AFTER DELETE ON @ FOR EACH ROW DELETE FROM _@_new WHERE id = OLD.id; DELETE FROM @ WHERE id = 2;
		RENAME TABLE @ TO _@_old, _@_new TO @; DROP TABLE _@_old`, true},
}

func TestMySQLMigrations(t *testing.T) {
	t.Parallel()
	eachCopy(t, func(c *copying) {
		run := func(when string, i int, statements ...string) string {
			table := fmt.Sprint(when, i)
			for _, text := range statements {
				c.source.must(strings.ReplaceAll(text, "@", table))
			}
			return table
		}
		migrate := func(when string, i int) string {
			return run(when, i, "UPDATE @ SET a = 11 WHERE id = 1; INSERT @ (id, a) VALUES (4, 40)", mysqlMigrations[i].statements,
				"INSERT @ (id) VALUES (5); UPDATE @ SET s = 'later' WHERE id = 3 LIMIT 1")
		}
		checkSnapshots := func(when string) {
			c.awaitEqual()
			for i, m := range mysqlMigrations {
				if got := strings.Contains(c.worker.Output(), fmt.Sprintf("reading table test.%s%d again", when, i)); got != m.snapshot {
					c.Errorf("%s%d: read again is %v after %s", when, i, got, m.statements)
				}
			}
		}
		for i := range mysqlMigrations {
			for _, when := range []string{"live", "stopped"} {
				run(when, i, `CREATE TABLE @ (id int PRIMARY KEY, a int, b int NOT NULL DEFAULT 0, s varchar(20), d decimal(10,2), e enum('on','off'));
					INSERT @ VALUES (1, 10, 1, 'Köln', 1.25, 'on'), (2, 20, 2, 'two', 2.75, 'off'), (3, 30, 3, NULL, NULL, NULL)`)
			}
		}
		c.start("-v")
		c.awaitEqual()
		for i := range mysqlMigrations {
			table := migrate("live", i)
			if i%3 == 0 { // the others meet a copy that is still busy
				c.awaitEqual(table)
			}
		}
		checkSnapshots("live")
		c.stop()
		for i := range mysqlMigrations {
			migrate("stopped", i)
		}
		c.start("-v")
		checkSnapshots("stopped")
	}, fromMySQL...)
}

func TestMySQLTablesComeAndGo(t *testing.T) {
	t.Parallel()
	eachCopy(t, func(c *copying) {
		c.source.must(`CREATE TABLE a (id int PRIMARY KEY, n int, secret text); INSERT a VALUES (1, 1, 'hunter2');
			CREATE TABLE b (id int PRIMARY KEY); INSERT b VALUES (1); CREATE TABLE c LIKE b; CREATE TABLE old (id int PRIMARY KEY) ENGINE MyISAM;
			CREATE USER reader@'127.0.0.1'; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader@'127.0.0.1';
			GRANT SELECT, LOCK TABLES ON test.* TO reader@'127.0.0.1'`)
		c.source.url = strings.Replace(c.source.url, "root", "reader", 1)
		c.sourceOption("exclude_columns: [a.secret]")
		c.start("-v")
		c.source.must(c.awaitOutput(`(?s)old is suspended.*?(ALTER TABLE .*?;)`)[1])
		c.awaitEqual("b", "old")

		// The catalog looks the same after this stop, so only the stream can tell.
		c.stop()
		c.source.must("INSERT c VALUES (2); DROP TABLE c; CREATE TABLE c LIKE b; INSERT c VALUES (3); ALTER TABLE a DROP n, ADD n int DEFAULT 5 AFTER id")
		c.start("-v")
		c.await("SELECT * FROM shop.c", "3")
		c.await("SELECT * FROM shop.c__dropped", "2")
		c.await("SELECT n FROM shop.a", "5")

		c.stop()
		c.source.must(`UPDATE a SET n = 6; ALTER TABLE a RENAME COLUMN secret TO plain, RENAME COLUMN id TO k; RENAME TABLE a TO d;
			INSERT d VALUES (2, 2, 'hunter2'); DROP TABLE b`, "CREATE TABLE `we``ird.'\nñ` (`a b``` int PRIMARY KEY) SELECT 1 AS `a b```")
		c.start("-v")
		c.await("SELECT k, n, d::text LIKE '%hunter%' FROM shop.d ORDER BY k", "1|6|f\n2|2|f")
		c.await("SELECT * FROM shop.b__dropped", "1")
		c.awaitEqual("we`ird.'\nñ")

		// As pt-table-checksum does it.
		c.source.must(`CREATE DATABASE percona; CREATE TABLE percona.checksums (n int); SET binlog_format = STATEMENT;
			REPLACE percona.checksums SELECT count(*) FROM c`, "INSERT c VALUES (4)")
		c.awaitOutput("a statement without rows")
		c.awaitEqual("c")
		if strings.Contains(c.worker.Output(), "reading table") {
			c.Error("a table was read again")
		}

		// A table that the user can no longer see is not dropped.
		c.source.must("GRANT SELECT ON test.d TO reader@'127.0.0.1'; REVOKE SELECT ON test.* FROM reader@'127.0.0.1'")
		c.source.must("INSERT c VALUES (5)", c.awaitOutput(`(?s)test.c is suspended.*?(GRANT .*?;)`)[1], "INSERT c VALUES (6)")
		c.awaitEqual("c")
		c.await("SELECT count(*) FROM shop.old", "0")
	}, fromMySQL...)
}

func TestMySQLTypesAtTheirEdges(t *testing.T) {
	t.Parallel()
	nines := func(n int) string { return strings.Repeat("9", n) }
	columns := [][3]string{
		{"tinyint(1)", "-128", "127"}, {"tinyint unsigned", "0", "255"}, {"smallint", "-32768", "32767"}, {"mediumint", "-8388608", "8388607"},
		{"int unsigned", "0", "4294967295"}, {"bigint", "-9223372036854775808", "9223372036854775807"}, {"bigint unsigned", "0", "18446744073709551615"},
		{"decimal(18,0)", "-" + nines(18), nines(18)}, {"decimal(18,18)", "-0." + nines(18), "0"}, {"decimal(19,4)", "-0.0001", nines(15) + ".9999"},
		{"decimal(30,10)", "250000000", "-1"}, {"decimal(65,30)", "-" + nines(35) + "." + nines(30), "1e-30"},
		{"float", "-0.5", "65536"}, {"double", "-1.7976931348623157e308", "5e-324"}, {"year", "1901", "2155"},
		{"date", "'0001-01-01'", "'9999-12-31'"}, {"datetime(6)", "'1000-01-01'", "'9999-12-31 23:59:59.999999'"}, {"datetime", "0", "'1969-12-31 23:59:59'"},
		{"timestamp(3) NULL", "'1970-01-01 00:00:01'", "'2038-01-19 03:14:07.999'"}, {"timestamp NULL", "0", "NULL"}, {"time(6)", "'-838:59:59'", "'-00:00:00.000001'"},
		{"char(255)", "' a '", "repeat('😀', 255)"}, {"varchar(9) CHARACTER SET latin1", "''", "'€ÿ '"}, {"text CHARACTER SET utf16", `'\\N\t"'`, "'😀'"},
		{"longtext", "'null'", "repeat('ab', 700000)"}, {"binary(4)", "''", "X'ff00'"}, {"blob", "''", "X'00ff5c'"}, {"geometry", "point(1, 2)", "NULL"},
		{"enum('','it''s','é')", "'unknown'", "3"}, {"set('a','b')", "''", "3"}, {"json", "'null'", `'{"a": [18446744073709551615, 0.5, "é"]}'`},
	}
	var definitions, low, high string
	for i, c := range columns {
		definitions += fmt.Sprintf(", c%d %s", i, c[0])
		low, high = low+", "+c[1], high+", "+c[2]
	}
	eachCopy(t, func(c *copying) {
		insert := func(id int) {
			for _, table := range []string{"keyed", "keyless"} {
				c.source.must(fmt.Sprintf("SET sql_mode = ''; INSERT %s VALUES (%d%s), (%d%s); INSERT %[1]s (id) VALUES (%[6]d)", table, id, low, id+1, high, id+2))
			}
			c.source.must("SET sql_mode = ''; INSERT odd VALUES (1, ~0, 7, 0, '2024-00-01', 0.1, 1.5)")
		}
		c.source.must("CREATE TABLE keyed (id bigint unsigned PRIMARY KEY"+definitions+")", "CREATE TABLE keyless (id int"+definitions+")",
			"CREATE TABLE odd (a bit(1), b bit(64), c bigint zerofill, d year, e date, f float, g decimal(30,2) zerofill)")
		insert(1)
		c.start("-v")
		c.awaitEqual("keyed", "keyless")
		insert(4)
		c.awaitEqual("keyed", "keyless")
		c.await("SELECT a, b, c, d, e, f, g, count(*) FROM shop.odd GROUP BY 1, 2, 3, 4, 5, 6, 7", c.target.choose("t", "1")+"|18446744073709551615|7|0||0.10000000149011612|1.50|2")
		// Without a key, a row of the snapshot is found only if the binlog has the very same values.
		c.source.must("UPDATE keyed SET id = ~id; UPDATE keyless SET id = -id; DELETE FROM odd")
		c.awaitEqual()
		c.awaitOutput("zero dates are copied as null")
	}, "mariadb-postgres", "mysql8-postgres", "mariadb-mysql8")
}

func TestMySQLLosesItsBinlog(t *testing.T) {
	t.Parallel()
	eachCopy(t, func(c *copying) {
		c.source.must("CREATE TABLE a (id int PRIMARY KEY, f double); INSERT a VALUES (1, 1.26), (2, 2)")
		c.start()
		c.awaitEqual()
		c.stop()
		c.source.must("ALTER TABLE a MODIFY f double(5,1), ALGORITHM = COPY") // the type of its copy stays
		c.start()
		c.awaitEqual()
		c.stop()
		c.source.must("DELETE FROM a WHERE id = 1; ALTER TABLE a RENAME COLUMN f TO g; FLUSH BINARY LOGS")
		rig.Until(c.T, func() error {
			if files := c.source.must("PURGE BINARY LOGS BEFORE '2037-01-01'", "SHOW BINARY LOGS"); strings.Contains(files, "\n") {
				return fmt.Errorf("the server still has %s", files)
			}
			return nil
		})
		c.start()
		c.awaitOutput("(?s)purged.*--rebuild-state")
		c.worker.Kill()
		if err := c.target.returns("SELECT count(f) FROM shop.a", "2"); err != nil {
			c.Error(err)
		}
		c.start("--rebuild-state", "shop")
		c.awaitEqual()
	}, fromMySQL...)
}
