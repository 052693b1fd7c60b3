//go:build unix

package database

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
)

var sqlTargets = []string{"postgres-postgres", "postgres-mariadb"}

// awaitCurrent waits until the copy is equal, and the sink has nothing left to do.
func (c *copying) awaitCurrent() {
	c.Helper()
	c.awaitEqual()
	c.await("SELECT DISTINCT state FROM shop.millrace_tables", "current")
	c.await("SELECT count(*) FROM information_schema.tables WHERE table_schema = 'shop' AND table_name LIKE 'millrace%'", "2")
}

// refusedFor waits until the sink has suspended a table for a reason, and returns the remedy.
func (c *copying) refusedFor(table, reason string) string {
	c.Helper()
	where := fmt.Sprintf(" FROM shop.millrace_tables WHERE source LIKE '%%.%s' AND reason LIKE '%%%s%%'", table, reason)
	c.await("SELECT state"+where, "suspended")
	c.awaitOutput(table + " is suspended: .*" + reason)
	return strings.TrimPrefix(c.target.must("SELECT fix"+where), "run this in the target, and restart the pipeline: ")
}

func TestTargetKeepsWhatIsItsOwn(t *testing.T) {
	eachCopy(t, func(c *copying) {
		c.source.must(`CREATE TABLE t (id int PRIMARY KEY, a text, b text, n text, old int, secret text, big text); ALTER TABLE t ALTER big SET STORAGE EXTERNAL;
			INSERT INTO t VALUES (1, 'a', 'b', 'one', 7, 's', repeat('x', 9000)), (2, 'A', 'B', 'three', 8, 's', '');
			CREATE TABLE bag (v text, w int); ALTER TABLE bag REPLICA IDENTITY FULL; INSERT INTO bag VALUES ('x', 1), ('x', 1), ('x', 1), (NULL, 2);
			CREATE TABLE gone (id int PRIMARY KEY); INSERT INTO gone VALUES (1)`)
		c.start()
		c.awaitCurrent()
		c.target.must("CREATE VIEW ids AS SELECT id FROM shop.t", "CREATE INDEX mine ON shop.t (old)")
		for _, step := range []string{
			"UPDATE t SET big = repeat('y', 9000) WHERE id = 2; UPDATE t SET a = a || '!'; DELETE FROM bag WHERE ctid IN ('(0,1)', '(0,2)'); UPDATE bag SET w = 3 WHERE v IS NULL",
			`ALTER TABLE t DROP old, ADD note text DEFAULT E'it''s\t\\'; DROP TABLE gone`,
			"ALTER TABLE t ALTER n TYPE int USING length(n); ALTER TABLE t RENAME a TO c; ALTER TABLE t RENAME b TO a; ALTER TABLE t RENAME c TO b",
			"ALTER TABLE bag DROP w; CREATE TABLE gone (id int PRIMARY KEY)",
			"ALTER TABLE bag ADD id serial PRIMARY KEY; DROP TABLE gone",
			"ALTER TABLE bag DROP CONSTRAINT bag_pkey; INSERT INTO bag SELECT * FROM bag",
		} {
			c.source.must(step)
			c.awaitCurrent()
		}
		c.await("SELECT old__dropped FROM shop.t JOIN ids USING (id) ORDER BY id", "7\n8")
		c.await("SELECT sum(w) FROM shop.bag__dropped", "4")
		c.await("SELECT id FROM shop.gone__dropped UNION ALL SELECT id FROM shop.gone__dropped_2", "1")
		c.target.must(c.target.choose("DROP INDEX shop.mine", "DROP INDEX mine ON shop.t"))

		const columns = "SELECT count(*) FROM information_schema.columns WHERE table_schema = 'shop' AND "
		c.stop()
		c.sourceOption("exclude_columns: [t.secret]")
		c.start()
		c.await(columns+"column_name LIKE 'secret%'", "0")
		c.source.must("ALTER TABLE t DROP secret, DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (a, n); ALTER TABLE t ALTER id DROP NOT NULL; UPDATE t SET id = NULL")
		c.awaitCurrent()
		c.await("SELECT sum(old__dropped) FROM shop.t__dropped", "15")

		c.stop()
		c.sinkOption("drops: apply")
		c.source.must("ALTER TABLE t DROP note; UPDATE t SET id = 5; DROP TABLE bag")
		c.start()
		c.awaitCurrent()
		c.await(columns+"(table_name = 't' AND column_name LIKE 'note%' OR table_name = 'bag__dropped_2')", "0")
	}, append(sqlTargets, "postgres-mysql8")...)
}

func TestAKeptColumnIsDroppedByHand(t *testing.T) {
	eachCopy(t, func(c *copying) {
		c.source.must(twoTables)
		c.start()
		c.awaitCurrent()
		c.source.must("ALTER TABLE orders DROP secret")
		c.await("SELECT count(secret__dropped) FROM shop.orders", "2")
		c.target.must("ALTER TABLE shop.orders DROP secret__dropped")
		for _, step := range []string{"UPDATE orders SET total = 1", "ALTER TABLE orders ALTER note TYPE int USING 7"} {
			c.source.must(step)
			c.awaitCurrent()
		}
		c.await("SELECT count(*) FROM information_schema.columns WHERE table_schema = 'shop' AND column_name LIKE 'secret%'", "0")
	}, sqlTargets...)
}

// MariaDB has error codes of its own for some conversions, which suspended the table.
func TestOldValuesThatTheNewTypeCannotHold(t *testing.T) {
	eachCopy(t, func(c *copying) {
		olds := []string{"float8 DEFAULT -1e300", "text DEFAULT 'x'", "text DEFAULT repeat('9', 99)", "numeric(38) DEFAULT 1e37", "timestamp DEFAULT '2026-01-02 03:04'"}
		news := []string{"numeric(9, 2)", "smallint", "float4", "date", "time", "varchar(1)"}
		each := func(statement string) {
			for i, old := range olds {
				for j, now := range news {
					c.source.must(fmt.Sprintf(statement, fmt.Sprintf("t%d_%d", i, j), old, now))
				}
			}
		}
		each("CREATE TABLE %[1]s (id int PRIMARY KEY, v %[2]s); INSERT INTO %[1]s VALUES (1) -- %[3]s")
		c.start()
		c.awaitCurrent()
		each("ALTER TABLE %[1]s ALTER v DROP DEFAULT, ALTER v TYPE %[3]s USING NULL")
		c.awaitCurrent()
	}, sqlTargets...)
}

func TestOddNamesInTheTarget(t *testing.T) {
	eachCopy(t, func(c *copying) {
		each := func(statements string) {
			for _, name := range []string{`a"b'c`, "x`y;--", "a.b", "line\nend", `%s\$1`, "{table}", "s", "t", "excluded", "Größe", strings.Repeat("é", 31) + "x"} {
				c.source.must(fmt.Sprintf(statements, c.source.quote(name)))
			}
			c.awaitCurrent()
		}
		c.source.must("CREATE TABLE plain (id int PRIMARY KEY)")
		c.start()
		each(`CREATE TABLE %[1]s ("%%d ""k" text PRIMARY KEY, %[1]s text); INSERT INTO %[1]s VALUES ('k', NULL), ('K ', E'\\N'), ('', 'NULL')`)
		each(`UPDATE %[1]s SET %[1]s = %[1]s || E'\t\n\r"{,}\\t'''; DELETE FROM %[1]s WHERE %[1]s IS NULL`)
		each("ALTER TABLE %[1]s ALTER %[1]s TYPE int USING length(%[1]s)")
		each("ALTER TABLE %[1]s DROP %[1]s")
		each("DROP TABLE %s")
		c.await("SELECT count(*) FROM shop."+c.target.quote(strings.Repeat("é", 27)+"__dropped"), "2")
	}, sqlTargets...)
}

func TestNamesThatTheTargetCannotGive(t *testing.T) {
	eachCopy(t, func(c *copying) {
		long := strings.Repeat("n", 63)
		c.edit(`"*"`, `"*.*"`)
		c.edit("shop.{table}", "shop.c_{table}")
		for _, name := range []string{"twin", "filled", "vacant", "seen", "moved", long} {
			c.source.must(fmt.Sprintf("CREATE TABLE %s (id int PRIMARY KEY, v text); INSERT INTO %[1]s VALUES (1, 'new')", name))
		}
		c.target.must("CREATE SCHEMA shop", "CREATE TABLE shop.c_filled (id bigint PRIMARY KEY, v varchar(3) NOT NULL, mine int)", "CREATE TABLE shop.c_vacant (id int)",
			"INSERT INTO shop.c_filled VALUES (1, 'old', 5), (2, 'old', 6)", "CREATE VIEW shop.c_seen AS SELECT 1 AS id", "CREATE TABLE shop.c_blocked (id int)")
		c.start()
		c.await("SELECT v FROM shop.c_vacant", "new")
		c.source.must("CREATE SCHEMA b; CREATE TABLE b.twin (id int PRIMARY KEY, v text); INSERT INTO b.twin VALUES (1, 'new'); ALTER TABLE moved RENAME TO blocked")
		c.refusedFor("twin", "is the copy of public.twin")
		c.refusedFor(long, "cannot have the name")
		c.refusedFor("seen", "is not a table")
		c.refusedFor("blocked", "another table has the name")
		_, flags, _ := strings.Cut(c.refusedFor("filled", "has rows"), "run once with ")
		c.await("SELECT count(*) FROM shop.c_filled WHERE v = 'old'", "2")

		c.source.must("ALTER TABLE b.twin RENAME TO other; ALTER TABLE " + long + " RENAME TO short")
		c.await("SELECT v FROM shop.c_other JOIN shop.c_short USING (v)", "new")
		c.target.must("DROP VIEW shop.c_seen", "DROP TABLE shop.c_blocked")
		c.stop()
		c.start(strings.Fields(flags)...)
		c.await("SELECT v, mine FROM shop.c_filled JOIN shop.c_seen USING (v) JOIN shop.c_blocked USING (v)", "new|5")
		c.await("SELECT DISTINCT state FROM shop.millrace_tables", "current")
	}, sqlTargets...)
}

func TestRemediesInTheTarget(t *testing.T) {
	type obstacle struct{ table, inTarget, inSource, reason string }
	obstacles := map[string][]obstacle{
		"postgres": {
			{"viewed", "CREATE VIEW v1 AS TABLE shop.viewed; CREATE VIEW v2 AS TABLE v1; CREATE MATERIALIZED VIEW v3 AS TABLE shop.viewed", "ALTER TABLE %s ALTER v TYPE text", "view"},
			{"needed", "CREATE VIEW v4 AS TABLE shop.needed", "DROP TABLE %s", "depend"},
			{"checked", "ALTER TABLE shop.checked ADD CHECK (v < 5)", "UPDATE %s SET v = 9", "check constraint"},
			{"required", "ALTER TABLE shop.required ALTER v SET NOT NULL", "UPDATE %s SET v = NULL", "not-null"},
			{"indexed", "CREATE UNIQUE INDEX ON shop.indexed (v)", "UPDATE %s SET v = 1", "unique"},
			{"owned", "ALTER TABLE shop.owned OWNER TO postgres", "UPDATE %s SET v = 1", "permission denied"},
			{"fleeting", "ALTER TABLE shop.fleeting SET UNLOGGED", "UPDATE %s SET v = 1", "unlogged"},
		},
		"mysql": {
			{"indexed", "CREATE UNIQUE INDEX mine ON shop.indexed (v)", "UPDATE %s SET v = 1", "unique"},
			{"fleeting", "ALTER TABLE shop.fleeting ENGINE = MyISAM", "UPDATE %s SET v = 1", "MyISAM"},
		},
	}
	eachCopy(t, func(c *copying) {
		obstacles := obstacles[c.target.connector]
		for _, o := range obstacles {
			c.source.must(fmt.Sprintf("CREATE TABLE %s (id int PRIMARY KEY, v int); INSERT INTO %[1]s VALUES (1, 1), (2, 2)", o.table))
		}
		c.source.must("CREATE TABLE fine (id int PRIMARY KEY); CREATE TABLE unfit (id int PRIMARY KEY, f float8, j json)")
		c.sinkOption("drops: apply")
		c.target.must(c.target.choose("CREATE USER writer", "CREATE USER writer@'127.0.0.1'"))
		c.target.url = strings.NewReplacer("postgres@", "writer@", "root@", "writer@").Replace(c.target.url)
		c.worker = c.command("lint --connect")
		c.target.must(c.awaitOutput("(CREATE SCHEMA|GRANT) .*;")[0])
		c.start()
		c.awaitCurrent()

		c.stop()
		for _, o := range obstacles {
			c.target.must(o.inTarget)
			c.source.must(fmt.Sprintf(o.inSource, o.table))
		}
		c.source.must(`INSERT INTO unfit VALUES (7, 'NaN', '"\u0000"'); INSERT INTO fine VALUES (1)`)
		c.start()
		c.awaitEqual("fine")
		for _, o := range obstacles {
			remedy := c.refusedFor(o.table, o.reason)
			c.await("SELECT sum(v) FROM shop."+o.table, "3")
			c.target.must(remedy)
		}
		if c.target.pg != nil {
			c.awaitEqual("unfit")
		} else {
			c.refusedFor("unfit", "column f of the row id=7")
		}
		c.source.must("UPDATE unfit SET f = 1, j = '1'")
		c.stop()
		c.start()
		c.awaitCurrent()
	}, append(sqlTargets, "postgres-mysql8")...)
}

func TestLossesInTheTarget(t *testing.T) {
	eachCopy(t, func(c *copying) {
		c.source.must("CREATE TABLE busy (id serial PRIMARY KEY, v numeric(8,2) DEFAULT 1.25); CREATE TABLE idle (id int PRIMARY KEY); INSERT INTO idle VALUES (1)")
		write := func() {
			c.Helper()
			c.source.must("INSERT INTO busy DEFAULT VALUES")
			c.awaitCurrent()
		}
		address := "127.0.0.1:" + rig.FreePort(c.T)
		c.start("--listen", address)
		write()
		restore := "BEGIN;"
		for _, table := range []string{"millrace_deliveries", "millrace_tables", "busy"} {
			c.target.must(fmt.Sprintf("CREATE TABLE saved_%s AS SELECT * FROM shop.%[1]s", table))
			restore += fmt.Sprintf("DELETE FROM shop.%s; INSERT INTO shop.%[1]s SELECT * FROM saved_%[1]s;", table)
		}
		write()
		c.target.must(restore + "COMMIT")
		write()
		if strings.Contains(c.worker.Output(), "read again") {
			c.Error("tables are read again although the outbox has their changes")
		}
		c.trimOutbox(address)
		c.target.must(restore + "COMMIT")
		write()
		c.awaitOutput("no longer in the outbox")
		for _, loss := range []string{
			"DROP TABLE shop.busy, shop.idle",
			"ALTER TABLE shop.busy DROP v",
			"DELETE FROM shop.idle; DELETE FROM shop.millrace_deliveries",
			c.target.choose("DROP SCHEMA shop CASCADE", "DROP SCHEMA shop"),
		} {
			c.target.must(loss)
			write()
		}
		c.stop()
		c.target.must("DROP TABLE shop.idle; CREATE TABLE shop.idle (id bigint PRIMARY KEY)",
			c.target.choose("ALTER TABLE shop.busy ALTER v TYPE numeric(8,1)", "ALTER TABLE shop.busy MODIFY v decimal(8,1)"))
		c.start()
		write()
	}, sqlTargets...)
}

// trimOutbox deletes what was delivered, as the engine does ten minutes later.
func (c *copying) trimOutbox(broker string) {
	client, err := kadm.NewOptClient(kgo.SeedBrokers(broker))
	if err != nil {
		c.Fatal(err)
	}
	defer client.Close()
	topics, err := client.ListTopicsWithInternal(c.Context())
	if err != nil {
		c.Fatal(err)
	}
	delivered, _ := strconv.ParseInt(c.target.must("SELECT delivered FROM shop.millrace_deliveries"), 10, 64)
	var offsets kadm.Offsets
	for name := range topics {
		if strings.Contains(name, "outbox") {
			offsets.AddOffset(name, 0, delivered, -1)
		}
	}
	if _, err := client.DeleteRecords(c.Context(), offsets); err != nil {
		c.Fatal(err)
	}
}

func TestTargetAheadOfARestoredLog(t *testing.T) {
	eachCopy(t, func(c *copying) {
		c.source.must("CREATE TABLE t (id int PRIMARY KEY, v int)", "INSERT INTO t VALUES (1, 1), (2, 2)")
		c.start()
		c.awaitCurrent()
		c.stop()
		backup := c.TempDir()
		if err := os.CopyFS(backup, os.DirFS(c.data)); err != nil {
			c.Fatal(err)
		}
		c.start()
		c.source.must("DELETE FROM t WHERE id = 1", "ALTER TABLE t ADD w int DEFAULT 3", "CREATE TABLE later (id int PRIMARY KEY)", "INSERT INTO later VALUES (1)")
		c.awaitCurrent()
		c.stop()

		c.source.must("UPDATE t SET v = 5", "DELETE FROM later")
		c.data = backup
		c.start(strings.Fields(c.source.choose("--rebuild-state shop", ""))...) // a slot does not go back
		c.awaitOutput("the target is ahead of the log")
		c.awaitCurrent()
		c.await("SELECT count(*) FROM information_schema.columns WHERE table_schema = 'shop' AND concat(table_name, column_name) LIKE '%dropped%'", "0")
	}, "postgres-postgres", "mariadb-mariadb")
}

func TestSnapshotBeyondMaxBacklog(t *testing.T) {
	eachCopy(t, func(c *copying) {
		c.sinkOption("max_backlog: 1MiB")
		c.source.must("CREATE TABLE t (id int PRIMARY KEY, v int, pad text); INSERT INTO t SELECT i, 1, repeat(md5(i::text), 10) FROM generate_series(1, 60000) i")
		follow := func(before, after string) {
			killed := false
			c.until(func() error {
				got, _ := c.target.query("SELECT sum(v) FROM shop.t")
				if got != before && got != after {
					c.Fatalf("a reader sees the sum %q between %q and %q", got, before, after)
				}
				if !killed && c.target.returns("SELECT state FROM shop.millrace_tables", "snapshot") == nil {
					killed = true
					c.worker.Kill()
					c.start()
				}
				return c.target.returns("SELECT sum(v) FROM shop.t", after)
			})
			c.Log("killed within the snapshot:", killed)
		}
		c.start()
		follow("", "60000")
		c.source.must("ALTER TABLE t ALTER v TYPE bigint USING 2")
		follow("60000", "120000")
		c.awaitCurrent()
	}, sqlTargets...)
}

func TestComparisonCountsInTheTarget(t *testing.T) {
	eachCopy(t, func(c *copying) {
		c.source.must(`CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, NULL);
			CREATE TABLE bag (v int); ALTER TABLE bag REPLICA IDENTITY FULL; INSERT INTO bag VALUES (1), (1), (2), (3), (3), (3)`)
		c.start()
		c.awaitCurrent()
		c.stop()
		c.target.must("UPDATE shop.t SET id = 4 WHERE id = 1", "UPDATE shop.t SET v = 'B' WHERE id = 2",
			"DELETE FROM shop.bag WHERE v = 3", "INSERT INTO shop.bag SELECT * FROM shop.bag WHERE v = 1", "UPDATE shop.bag SET v = 9 WHERE v = 2")
		c.start("--compare")
		c.awaitOutput("(?s)id=1 is missing.*id=4 is extra.*id=2 differs")
		c.awaitOutput(`bag\D+3\D+2\D+1`)
		if c.worker.Wait() == nil {
			c.Error("the comparison has succeeded")
		}
		c.start("--rebuild-state", "copy")
		c.awaitCurrent()
	}, sqlTargets...)
}

func TestLargeCascadesInTheTarget(t *testing.T) {
	eachCopy(t, func(c *copying) {
		c.source.must("CREATE TABLE a (k varchar(9) COLLATE utf8mb4_nopad_bin PRIMARY KEY)",
			"CREATE TABLE b (k varchar(9) COLLATE utf8mb4_nopad_bin, n int, v int, PRIMARY KEY (k, n), FOREIGN KEY (k) REFERENCES a (k) ON DELETE CASCADE ON UPDATE CASCADE)",
			"CREATE TABLE c (id serial PRIMARY KEY, k varchar(9) COLLATE utf8mb4_nopad_bin, n int, FOREIGN KEY (k, n) REFERENCES b (k, n) ON DELETE SET NULL ON UPDATE CASCADE)",
			"INSERT INTO a VALUES ('x'), ('X'), ('it''s')", "INSERT INTO b SELECT k, seq, 0 FROM a, seq_1_to_450", "INSERT INTO c (k, n) SELECT k, n FROM b")
		c.start()
		c.awaitCurrent()
		c.source.must("UPDATE a SET k = 'y' WHERE k = 'it''s'", "DELETE FROM a WHERE k = 'x'")
		c.awaitCurrent()

		c.target.must("ALTER TABLE shop.b ADD CHECK (v = 0)")
		c.source.must("UPDATE b SET v = 1")
		c.refusedFor("b", "cannot write")
		c.source.must("DELETE FROM a WHERE k = 'y'")
		c.awaitEqual("a", "c")
	}, "mariadb-postgres", "mariadb-mariadb")
}
