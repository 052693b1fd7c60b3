//go:build unix

package database

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

const declaredTable = `CREATE TABLE @ (id int PRIMARY KEY, s varchar(9), a int, fax int NOT NULL DEFAULT 0);
	INSERT INTO @ (id, s, a) VALUES (1, 'x', 10), (2, 'y', 20), (3, 'x', 30), (11, 'y', 40)`

// followedMigrations has transactions, divided by |, for a table @ of which a query uses s and a. MySQL skips those
// without a statement, and takes PostgreSQL's for "=".
var followedMigrations = []struct {
	name, postgres, mysql string
	snapshot              bool
}{
	{"unused_dropped", `ALTER TABLE @ DROP fax`, "=", false},
	{"unused_renamed", `ALTER TABLE @ RENAME COLUMN fax TO phone`, "=", false},
	{"unused_retyped", `ALTER TABLE @ ALTER fax TYPE text | UPDATE @ SET fax = 'none'`, `ALTER TABLE @ MODIFY fax text | UPDATE @ SET fax = 'none'`, false},
	{"unused_null", `ALTER TABLE @ ALTER fax DROP NOT NULL | UPDATE @ SET fax = NULL`, `ALTER TABLE @ MODIFY fax int | UPDATE @ SET fax = NULL`, false},
	{"longer_text", `ALTER TABLE @ ALTER s TYPE text, ADD c int DEFAULT 1`, `ALTER TABLE @ MODIFY s text, ADD c int DEFAULT 1`, false},
	{"large_value", `ALTER TABLE @ ALTER s TYPE text, ALTER s SET STORAGE EXTERNAL | UPDATE @ SET s = repeat('z', 3000) WHERE id < 3 | UPDATE @ SET id = 9 WHERE id = 2`, "", false},

	{"to_enum", `CREATE TYPE @_e AS ENUM ('X', 'Y') | ALTER TABLE @ ALTER s TYPE @_e USING upper(s)::@_e`, `ALTER TABLE @ MODIFY s enum('X', 'Y')`, true},
	{"label_renamed", `CREATE TYPE @_e AS ENUM ('x', 'y') | ALTER TABLE @ ALTER s TYPE @_e USING s::@_e | ALTER TYPE @_e RENAME VALUE 'x' TO 'z'`, "", true},
	{"rewritten", `ALTER TABLE @ ALTER a TYPE int USING a * 100`, `SET sql_mode = ''; ALTER TABLE @ MODIFY s varchar(0) | ALTER TABLE @ MODIFY s varchar(9)`, true},
	{"other_keys", `ALTER TABLE @ ALTER id TYPE bigint USING id * 3 - 2`, "", true},
	{"backfilled", `ALTER TABLE @ ADD b bigint | UPDATE @ SET b = a + 1 | ALTER TABLE @ DROP a | ALTER TABLE @ RENAME COLUMN b TO a`, "=", true},
	{"names_for_a_while", `ALTER TABLE @ RENAME a TO z; ALTER TABLE @ RENAME fax TO a; ALTER TABLE @ RENAME z TO fax; UPDATE @ SET a = 7 WHERE id = 2;
		ALTER TABLE @ RENAME a TO z; ALTER TABLE @ RENAME fax TO a; ALTER TABLE @ RENAME z TO fax`, "", true},
	{"swapped", `CREATE TABLE @_new (a int, id int PRIMARY KEY, s text) PARTITION BY RANGE (id); CREATE TABLE @_all PARTITION OF @_new DEFAULT |
		INSERT INTO @_new SELECT a + 1, id, s FROM @ WHERE id <> 2 | ALTER TABLE @ RENAME TO @_old | ALTER TABLE @_new RENAME TO @`,
		`CREATE TABLE @_new (a int, id int PRIMARY KEY, s text) PARTITION BY HASH (id) | INSERT INTO @_new SELECT a + 1, id, s FROM @ WHERE id <> 2 |
		RENAME TABLE @ TO @_old, @_new TO @`, true},
	{"recreated", `DROP TABLE @ | CREATE TABLE @ (id int PRIMARY KEY, s text, a int)`, "=", true},
}

// following is a copy whose pipeline also sums the column a by s, over all its declared tables.
type following struct {
	*copying
	tables []string
}

func (f *following) declare(table, schema, key string) {
	f.tables = append(f.tables, table)
	f.edit("sinks:\n", fmt.Sprintf("  %s: {from: shop.%[1]s, schema: {%s}, table: {key: [%s]}}\nsinks:\n", table, schema, key))
}

func (f *following) query(s string) string {
	var all []string
	for _, table := range f.tables {
		all = append(all, fmt.Sprintf("SELECT '%s' AS t, %s AS s, a FROM %[1]s", table, s))
	}
	return "SELECT t, s, count(*) AS n, sum(a) AS a FROM (" + strings.Join(all, " UNION ALL ") + ") u GROUP BY t, s"
}

func (f *following) addQuery() {
	f.edit("sinks:\n", fmt.Sprintf("operators:\n  sums: {sql: %q}\nsinks:\n  sums: {from: sums, %s: {url: '${REPORTS_URL}', table: sums, create: true}}\n",
		f.query("left(s, 9)"), f.target.connector))
}

func (f *following) awaitSums() {
	f.Helper()
	want := strings.Split(f.source.must(f.query("left(concat(s), 9)")), "\n")
	f.until(func() error {
		rows, err := f.target.rows("SELECT concat_ws('|', t, s, n, a) FROM sums")
		var got []string
		for _, row := range rows {
			got = append(got, row[0].String)
		}
		return cmp.Or(err, sameElements(got, want))
	})
}

// migrate runs some steps while the worker runs, or is stopped.
func (f *following) migrate(when string, steps func()) {
	if when == "stopped" {
		f.stop()
		defer f.start()
	}
	steps()
}

func (f *following) run(table, transactions string) {
	f.source.must(strings.Split(strings.ReplaceAll(transactions, "@", table), "|")...)
}

// Five of nine ordinary migrations stopped a dashboard, three of them for a column that its query did not use.
func TestDeclaredTablesFollowMigrations(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"live", "stopped"} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			eachCopy(t, func(c *copying) {
				f, steps := &following{copying: c}, map[string]string{}
				for _, m := range followedMigrations {
					if steps[m.name] = c.source.choose(m.postgres, m.mysql); steps[m.name] == "=" {
						steps[m.name] = m.postgres
					}
					if steps[m.name] != "" {
						f.run(m.name, declaredTable)
						f.declare(m.name, "id: int64, s: string|null, a: int64|null, fax: int64", "id")
					}
				}
				f.addQuery()
				c.start()
				f.awaitSums()
				f.migrate(when, func() {
					for _, table := range f.tables {
						f.run(table, "UPDATE @ SET a = a + 1 WHERE id = 1 |"+steps[table]+"| UPDATE @ SET a = a + 1 WHERE id = 1")
					}
				})
				f.awaitSums()
				c.awaitEqual()
				for _, m := range followedMigrations {
					if got := strings.Contains(c.worker.Output(), "source "+m.name+": reading its table again"); steps[m.name] != "" && got != m.snapshot {
						c.Errorf("%s: read again is %v", m.name, got)
					}
				}
				c.worker.Kill()
				for _, table := range f.tables {
					f.run(table, "DELETE FROM @ WHERE id = 1")
				}
				c.start()
				f.awaitSums()
			}, "postgres-postgres", "mariadb-postgres")
		})
	}
}

func TestDeclaredTableFollowsLabelsThatAreRenamedBack(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"live", "stopped"} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			f := &following{copying: newCopy(t, postgres, postgres)}
			f.run("t", declaredTable+"| CREATE TYPE @_e AS ENUM ('x', 'y') | ALTER TABLE @ ALTER s TYPE @_e USING s::@_e")
			f.declare("t", "id: int64, s: string|null, a: int64|null", "id")
			f.addQuery()
			f.start()
			f.awaitSums()
			f.migrate(when, func() { f.run("t", labelsSwappedBack+"| UPDATE @ SET a = a + 1 WHERE id = 1") })
			f.awaitSums()
			f.awaitOutput("source t: reading its table again, because a label of the column s")
		})
	}
}

func TestAnUnusedColumnComesIntoUse(t *testing.T) {
	t.Parallel()
	eachCopy(t, func(c *copying) {
		f := &following{copying: c}
		f.run("t", declaredTable)
		f.declare("t", "id: int64, s: string|null, a: int64|null, fax: int64|null", "id")
		f.addQuery()
		c.start()
		f.awaitSums()
		f.run("t", "ALTER TABLE @ DROP fax | ALTER TABLE @ ADD fax int DEFAULT 3 | UPDATE @ SET a = 0 WHERE id = 1")
		c.awaitOutput("the column fax is no longer read")
		f.awaitSums()
		c.stop()
		c.edit(", a FROM t", ", fax AS a FROM t")
		c.start("--rebuild-state", "sums")
		c.await("SELECT sum(a) FROM sums", "12")

		f.run("t", "ALTER TABLE @ RENAME COLUMN fax TO phone")
		if c.worker.Wait() == nil {
			c.Error("the run has ended without an error")
		}
		c.awaitOutput("the column fax was dropped or renamed.*schema")
	}, "postgres-postgres", "mariadb-postgres")
}

// A fraction in an unused column that was declared as an integer stopped the run.
func TestAnUnusedColumnCanHaveAnyValue(t *testing.T) {
	t.Parallel()
	eachCopy(t, func(c *copying) {
		f := &following{copying: c}
		f.run("t", strings.Replace(declaredTable, "fax int", "fax decimal(9,2)", 1))
		f.declare("t", "id: int64, s: string|null, a: int64|null, fax: int64", "id")
		f.addQuery()
		c.start()
		f.awaitSums()
		f.run("t", "UPDATE @ SET fax = 0.5, a = 0 WHERE id = 1 | DELETE FROM @ WHERE id = 2")
		f.awaitSums()
		c.awaitOutput("the column fax is no longer read")
	}, "postgres-postgres", "mariadb-postgres")
}

func TestLintDeclaresTheColumnsThatQueriesName(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.source.must(strings.ReplaceAll(declaredTable, "@", "t"))
	c.edit("sinks:\n", "operators:\n  q: {sql: 'SELECT count(*) AS n, sum(A) AS a FROM shop.t'}\nsinks:\n  q: {from: q, stdout: {}}\n")
	c.prints(2, regexp.QuoteMeta("t: {from: shop.t, schema: {id: int64, a: int64|null}, table: id}"), "lint --connect")
}

// partitionedTables each have an old partition @_old with 1000 rows, which maintenance leaves alone.
var partitionedTables = []struct{ name, columns, key, by, old, other, third, values string }{
	{"by_day", "k date", "date", "RANGE (k)", "FROM (MINVALUE) TO ('2026-03-01')", "FROM ('2026-03-01') TO ('2026-03-02')", "FROM ('2026-03-02') TO (MAXVALUE)",
		"'2026-02-28', '2026-03-01', '2026-03-02'"},
	{"by_time", "k timestamptz", "timestamp", "RANGE (k)", "FROM ('2026-01-01') TO ('2026-02-01')", "FROM ('2026-02-01') TO ('2026-03-01')", "FROM ('2026-03-01') TO ('2026-04-01')",
		"'2026-01-31 23:59:59.999999', '2026-02-01', '2026-03-01'"},
	{"by_number", "k bigint", "int64", "RANGE (k)", "FROM (5) TO (10)", "FROM (-5) TO (5)", "FROM (-9) TO (-5)", "5, -5, -6"},
	{"by_amount", "k numeric(6,2)", "decimal(2)", "RANGE (k)", "FROM (0) TO (1.5)", "FROM (1.5) TO (2)", "FROM (2) TO (3)", "1.49, 1.5, 2"},
	{"by_uuid", "k uuid", "string", "LIST (k)", "IN (" + uuid(1) + ")", "IN (" + uuid(2) + ")", "IN (" + uuid(3) + ")", uuid(1) + ", " + uuid(2) + ", " + uuid(3)},
	{"by_name", "k varchar(9)", "string", "LIST (k)", "IN ('it''s')", "IN ('IT''S', 'a, b')", "IN ('')", "'it''s', 'IT''S', ''"},
}

func uuid(n int) string { return fmt.Sprintf("'ABCDEF00-0000-0000-0000-%012d'", n) }

// partitionMaintenance has transactions for such a table. $2 and $3 stand for the other bounds, and ?2 and ?3 for values within them.
var partitionMaintenance = []string{
	`CREATE TABLE @_3 (LIKE @ INCLUDING ALL); INSERT INTO @_3 VALUES (1, 'z', 7, ?3), (2, 'x', 8, ?3); ALTER TABLE @ ATTACH PARTITION @_3 FOR VALUES $3`,
	`INSERT INTO @ VALUES (8, 'x', 9, ?2) | TRUNCATE @_2 | INSERT INTO @ VALUES (9, 'y', 9, ?2) |
		UPDATE @_3 SET a = 0 WHERE id = 1 | ALTER TABLE @ DETACH PARTITION @_3; DELETE FROM @_3 WHERE id = 2; ALTER TABLE @ ATTACH PARTITION @_3 FOR VALUES $3`,
	`INSERT INTO @ VALUES (10, 'x', 9, ?2), (10, 'x', 9, ?3) | DROP TABLE @_2 | ALTER TABLE @ DETACH PARTITION @_3; DROP TABLE @_3`,
}

// Each attached or dropped partition had the copy read all others again, and a query kept the rows of a dropped one.
func TestMaintenanceCostsOnePartition(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"live", "stopped", "shards"} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			maintainPartitions(&following{copying: newCopy(t, postgres, postgres)}, when)
		})
	}
}

const createPartitioned = `CREATE TABLE @ (id int, s text, a int, $k, PRIMARY KEY (id, k)) PARTITION BY $by;
	CREATE TABLE @_old PARTITION OF @ FOR VALUES $1; CREATE TABLE @_2 PARTITION OF @ FOR VALUES $2;
	INSERT INTO @ SELECT i, 'x', i, ?1 FROM generate_series(1, 1000) i; INSERT INTO @ VALUES (1, 'x', 5, ?2), (2, 'y', 6, ?2)`

func (f *following) eachPartitioned(transactions string) {
	for _, p := range partitionedTables {
		values := strings.Split(p.values, ", ")
		f.run(p.name, strings.NewReplacer("$k", p.columns, "$by", p.by, "$1", p.old, "$2", p.other, "$3", p.third,
			"?1", values[0], "?2", values[1], "?3", values[2]).Replace(transactions))
	}
}

func (f *following) expectNoSnapshot() {
	f.Helper()
	if again := regexp.MustCompile(`reading (its )?table.*`).FindString(f.worker.Output()); again != "" {
		f.Error(again)
	}
}

func maintainPartitions(f *following, when string) {
	f.eachPartitioned(createPartitioned)
	for _, p := range partitionedTables {
		f.declare(p.name, "id: int64, s: string|null, a: int64|null, k: "+p.key, "k, id")
	}
	f.edit("from: shop.by_number", "postgres: {url: '${SHOP_URL}', table: by_number, toast: error}") // a single table follows this too
	f.addQuery()
	if when == "shards" {
		f.file += "options: {workers: 2}\n"
		brokers := rig.StartNode(f.T, "--sync", "os").Brokers
		for range 2 {
			f.data = f.TempDir()
			f.start("--brokers", brokers)
		}
		f.awaitText("in 2 shards", func() string {
			out, _, _ := rig.Millrace(f.T, "pipeline", "status", "reports", "--brokers", brokers)
			return out
		})
	} else {
		f.start()
	}
	f.awaitSums()
	f.awaitEqual()
	for _, transactions := range partitionMaintenance {
		f.migrate(when, func() { f.eachPartitioned(transactions) })
		f.awaitSums()
		f.awaitEqual()
		f.expectNoSnapshot()
	}
}

// A stream's row meets the table as it was when the row committed, also after the table has been read again.
func TestAStreamIsJoinedWithAMigratedTable(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.source.must(strings.ReplaceAll(partitions, "@", "t"), "CREATE TABLE clicks (n int PRIMARY KEY, id int NOT NULL)")
	c.edit("sinks:\n", `  t: {from: shop.t, schema: {id: int64, a: int64|null}, table: id}
  clicks: {from: shop.clicks, postgres: {changes: inserts}, schema: {n: int64, id: int64}}
operators:
  joined: {from: {left: clicks, right: t}, join: {on: id, keep: left}}
sinks:
  joined: {from: joined, postgres: {url: '${REPORTS_URL}', table: joined, create: true}}
`)
	c.start()
	c.awaitEqual()
	for i, step := range [][2]string{
		{"SELECT", "1 2 3"},
		{"DROP TABLE t_2", "1 2 -"},
		{"ALTER TABLE t ALTER a TYPE int USING a * 10", "10 20 -"},
	} {
		c.stop()
		c.source.must(step[0])
		c.start()
		c.source.must(fmt.Sprintf("CREATE TABLE mark%d (id int PRIMARY KEY)", i))
		c.awaitEqual() // only a whole delivery has the new table, and it follows all snapshots
		c.source.must(fmt.Sprintf("INSERT INTO clicks VALUES (%d1, 1), (%[1]d2, 2), (%[1]d3, 11)", i+1))
		c.await(fmt.Sprint("SELECT string_agg(coalesce(a::text, '-'), ' ' ORDER BY n) FROM joined WHERE n / 10 = ", i+1), step[1])
	}
}

func TestMaintenanceInOtherTargets(t *testing.T) {
	t.Parallel()
	f, brokers := &following{copying: newCopy(t, postgres, "")}, rig.StartNode(t, "--sync", "os").Brokers
	targets := slices.Collect(maps.Values(f.addOtherTargets(brokers, "")))
	f.eachPartitioned(createPartitioned)
	f.start("--brokers", brokers)
	f.awaitOther(targets...)
	for _, transactions := range partitionMaintenance {
		f.eachPartitioned(transactions)
		f.awaitOther(targets...)
	}
	f.expectNoSnapshot()
}

func TestMySQLMaintenanceReadsNoRows(t *testing.T) {
	t.Parallel()
	tables := []struct{ name, column, declared, by, limit, first string }{
		{"by_day", "date", "date", "RANGE COLUMNS (k)", "'2026-03-0%d'", ""},
		{"by_days", "datetime", "timestamp", "RANGE (to_days(k))", "to_days('2026-03-0%d')", "PARTITION invalid VALUES LESS THAN (0),"},
		{"by_time", "timestamp", "timestamp", "RANGE (unix_timestamp(k))", "unix_timestamp('2026-03-0%d')", ""},
		{"by_number", "int", "int64", "RANGE (k)", "2026030%d", ""},
	}
	eachCopy(t, func(c *copying) {
		f := &following{copying: c}
		each := func(statements string) {
			for _, table := range tables {
				text := strings.NewReplacer("$k", table.column, "$by", table.by, "$first", table.first).Replace(statements)
				for day := range 6 {
					text = strings.ReplaceAll(text, fmt.Sprint("<", day), fmt.Sprintf("VALUES LESS THAN ("+table.limit+")", day))
				}
				f.run(table.name, text)
			}
		}
		const fill = "REPLACE @ VALUES (1, 'x', 1, 20260301), (2, 'x', 2, 20260302), (3, 'y', 3, 20260303), (4, 'y', 4, 20260304)"
		each("CREATE TABLE @ (id int, s text, a int, k $k NOT NULL, PRIMARY KEY (id, k)) PARTITION BY $by " +
			"($first PARTITION a <2, PARTITION b <3, PARTITION c <4, PARTITION z VALUES LESS THAN (MAXVALUE)) |" + fill)
		for _, table := range tables {
			f.declare(table.name, "id: int64, s: string|null, a: int64|null, k: "+table.declared, "id, k")
		}
		f.addQuery()
		c.start()
		f.awaitSums()
		steps := [][2]string{
			{"live", "ALTER TABLE @ TRUNCATE PARTITION b"},
			{"stopped", fill + "| ALTER TABLE @ REORGANIZE PARTITION z INTO (PARTITION d <5, PARTITION z VALUES LESS THAN (MAXVALUE)) |" +
				"ALTER TABLE @ DROP PARTITION b |" + fill + "| ALTER TABLE @ TRUNCATE PARTITION c"},
			{"live", fill + "| ALTER TABLE @ DROP PARTITION a, d"},
			{"stopped", fill + "| ALTER TABLE @ TRUNCATE PARTITION ALL |" + fill + "| ALTER TABLE @ TRUNCATE PARTITION c"},
		}
		if strings.Contains(c.Name(), mariadb) { // MySQL lacks IF EXISTS
			steps = append(steps, [2]string{"live", "ALTER TABLE @ DROP PARTITION IF EXISTS a |" + fill + "| ALTER TABLE @ DROP PARTITION IF EXISTS b, c"})
		}
		for _, step := range steps {
			each("UPDATE @ SET a = a + 1") // the bounds that the catalog has now are committed with that
			f.awaitSums()
			f.migrate(step[0], func() { each(step[1]) })
			f.awaitSums()
			c.awaitEqual()
			f.expectNoSnapshot()
		}
	}, fromMySQL...)
}

// Only the rows that differ may reach a table's readers, however often its snapshot is interrupted.
func TestATableIsReadAgainThroughKills(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.source.must("CREATE TABLE t (id int PRIMARY KEY, a int); INSERT INTO t SELECT i, i FROM generate_series(1, 100000) i")
	c.file = strings.Split(c.file, "sinks:")[0] + `  t: {from: shop.t, schema: {id: int64, a: int64|null}, table: id}
operators:
  changed: {from: t, changes: {}}
sinks:
  changed: {from: changed, postgres: {url: '${REPORTS_URL}', table: changed, create: true}}
`
	c.start()
	c.await("SELECT count(*) FROM changed", "100000")
	c.source.must(`CREATE TABLE u (LIKE t INCLUDING ALL); INSERT INTO u SELECT id, nullif(a, 99999) FROM t WHERE id <> 7;
		DROP TABLE t; ALTER TABLE u RENAME TO t`)
	c.awaitOutput("reading its table again, because another table has taken its name")
	for id := range 3 {
		c.worker.Kill()
		reading := `SELECT count(*) > 0 FROM pg_stat_activity WHERE query ~ '^(SELECT "id".*ORDER BY|ROLLBACK TO|START_REPL)' AND backend_start > '` + c.source.must("SELECT now()") + "'"
		c.start()
		c.until(func() error { return c.source.returns(reading, "t") })
		c.source.must(fmt.Sprintf("INSERT INTO t VALUES (%d, 0)", -id))
	}
	c.await("SELECT string_agg(id::text, ' ' ORDER BY id) FROM (SELECT id FROM changed GROUP BY id HAVING count(*) > 1 OR id < 1) ids", "-2 -1 0 7 99999")
}
