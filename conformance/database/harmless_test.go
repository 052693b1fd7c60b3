//go:build unix

package database

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

var fromEachServer = []string{"postgres-postgres", "mariadb-postgres", "mysql8-postgres"}

// useLeastRights lets the source connect with no more rights than the guide grants.
func (c *copying) useLeastRights() {
	c.source.must(c.source.choose(
		`CREATE ROLE app; GRANT ALL ON SCHEMA public TO app; CREATE ROLE millrace LOGIN REPLICATION IN ROLE app;
		GRANT CREATE ON DATABASE postgres TO millrace; ALTER ROLE postgres SET role = app`,
		`CREATE USER millrace; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO millrace; GRANT SELECT, LOCK TABLES ON test.* TO millrace`))
	c.source.url = strings.Replace(c.source.url, c.source.choose("//postgres", "//root"), "//millrace", 1)
}

// useSmallOutbox also keeps the epochs short, since the source pauses only between two.
func (c *copying) useSmallOutbox() {
	c.sinkOption("max_backlog: 1MiB")
	c.edit("sources:", "options: {epoch_max: 5ms}\nsources:")
}

// createLarge creates a table whose snapshot overflows a small outbox.
func (c *copying) createLarge(name, key string) {
	const rows = "SELECT a.n * 200 + b.n, 0, repeat(md5(concat(a.n, '/', b.n)), 20) FROM numbers a, numbers b"
	c.source.must("CREATE TABLE _t_new (id int "+key+", n int, s text)"+c.source.choose("; ALTER TABLE _t_new REPLICA IDENTITY FULL", ""),
		"INSERT INTO _t_new WITH RECURSIVE numbers(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers WHERE n < 199) "+rows,
		"ALTER TABLE _t_new RENAME TO "+name)
}

// awaitSums is a cheaper awaitEqual, for tables with the columns id and n.
func (c *copying) awaitSums(tables ...string) {
	c.Helper()
	const sums = "SELECT count(*), sum(id), round(sum(n * (id % 97 + 1))) FROM "
	for _, table := range tables {
		c.await(sums+"shop."+table, c.source.must(sums+table))
	}
}

func (c *copying) withoutTarget(do func()) {
	_ = c.target.pg.Stop(syscall.SIGQUIT)
	do()
	c.target.pg.Start()
}

// awaitReader waits until a snapshot holds a table, or until none does.
func (c *copying) awaitReader(table string, holds bool) {
	c.Helper()
	query := c.source.choose("SELECT count(*) FROM pg_locks WHERE relation = '@'::regclass AND mode = 'AccessShareLock'",
		"SELECT count(*) FROM information_schema.processlist WHERE user = 'millrace' AND info LIKE 'SELECT %`s`% FROM `test`.`@`%'")
	c.until(func() error {
		return c.source.returns(strings.ReplaceAll(query, "@", table), map[bool]string{true: "1", false: "0"}[holds])
	})
}

// The application's statements queued behind a snapshot for as long as the target was down, and others deadlocked with
// the locks that begin a snapshot or publish a table. Here the target returns only after the migrations, and nothing is retried.
func TestApplicationBesideACopy(t *testing.T) {
	t.Parallel()
	for seed := range testseed.Explore(1) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			eachCopy(t, func(c *copying) { runBeside(c, rand.New(rand.NewPCG(seed, uint64(len(c.Name()))))) }, fromEachServer...)
		})
	}
}

func runBeside(c *copying, random *rand.Rand) {
	c.useLeastRights()
	c.useSmallOutbox()
	c.createLarge("orders", "PRIMARY KEY")
	c.createLarge("events", "")
	const small = "CREATE TABLE %s (id int PRIMARY KEY, n int); INSERT INTO %[1]s VALUES (0, 0), (1, 0)"
	c.source.must(fmt.Sprintf(small, "accounts"), fmt.Sprintf(small, "users"))
	tables := []string{"accounts", "events", "orders", "users"}
	c.start()
	for round := range testseed.Size(2, 12) {
		migrate := func() {
			for range 3 {
				c.source.must(c.migration(random, oneOf(random, tables[:4]...), fmt.Sprint("x", random.Uint64())))
				time.Sleep(oneOf[time.Duration](random, 0, 100, 500, 2000) * time.Millisecond) // varies how far the worker has come
			}
		}
		func() {
			for writer := range 2 {
				defer inBackground(c.T, c.writer(writer, random.Uint64()))()
			}
			c.await("SELECT count(*) FROM shop.users", "2")
			c.withoutTarget(func() {
				for _, table := range tables[:4] {
					c.source.must(fmt.Sprintf("ALTER TABLE %s %s decimal(20, %d)", table, c.source.choose("ALTER n TYPE", "MODIFY n"), round+1))
				}
				tables = append(tables, fmt.Sprint("new", round))
				c.source.must(fmt.Sprintf(small, tables[len(tables)-1]))
				migrate()
				migrate()
			})
			migrate()
		}()
		c.awaitSums(tables...)
	}
	c.awaitEqual()
}

func (c *copying) migration(random *rand.Rand, table, name string) string {
	return strings.NewReplacer("@", table, "?", name).Replace(oneOf(random,
		"ALTER TABLE @ ADD ? int DEFAULT 1",
		"ALTER TABLE @ ALTER n SET DEFAULT 1",
		c.source.choose("CREATE INDEX CONCURRENTLY ? ON @ (n)", "CREATE INDEX ? ON @ (n)"),
		c.source.choose("VACUUM FULL @", "ALTER TABLE @ FORCE"),
		c.source.choose("BEGIN; LOCK @; COMMIT", "LOCK TABLES @ WRITE; UNLOCK TABLES")))
}

// writer returns a transaction that takes the tables against the order of their names, in which a snapshot does.
// Two writers share no row.
func (c *copying) writer(number int, seed uint64) func() error {
	random := rand.New(rand.NewPCG(seed, 0))
	return func() error {
		_, err := c.source.rows(fmt.Sprintf(`BEGIN; UPDATE users SET n = n + 1 WHERE id = %d; SELECT %s(0.02); UPDATE orders SET n = n + 1 WHERE id = %d;
			INSERT INTO events (id, n) VALUES (%[3]d, 1); UPDATE accounts SET n = n - 1 WHERE id = %[1]d; COMMIT`,
			number, c.source.choose("pg_sleep", "sleep"), 2*random.IntN(20000)+number))
		return err
	}
}

func TestSnapshotIsInterruptedOnlyWhenNeeded(t *testing.T) {
	t.Parallel()
	eachCopy(t, func(c *copying) {
		c.useLeastRights()
		c.useSmallOutbox()
		c.createLarge("keyless", "")
		c.source.must("CREATE TABLE earlier (id int PRIMARY KEY)", "CREATE TABLE later (id int PRIMARY KEY, a int, b int); INSERT INTO later VALUES (1, 2, 3)")
		c.withoutTarget(func() {
			c.start()
			c.awaitReader("keyless", true)
			c.source.must("TRUNCATE earlier", "ALTER TABLE later RENAME COLUMN a TO z; ALTER TABLE later RENAME COLUMN b TO a; ALTER TABLE later RENAME COLUMN z TO b")
		})
		c.awaitEqual("earlier", "later")
		keepsLocks := c.source.my != nil && c.source.my.MariaDB
		if !keepsLocks && strings.Contains(c.worker.Output(), "was interrupted for") {
			c.Error("the migrations of other tables have interrupted the snapshot")
		}

		c.stop() // a running worker could read the whole table in one epoch
		c.createLarge("altered", "")
		c.withoutTarget(func() {
			c.start()
			c.awaitReader("altered", true)
			c.source.must("DELETE FROM altered WHERE id = 1", "ALTER TABLE altered ALTER n SET DEFAULT 1")
			c.awaitOutput("interrupted for a statement that waited")
		})
		c.awaitSums("keyless", "altered")

		c.stop()
		c.createLarge("paused", "PRIMARY KEY")
		c.withoutTarget(func() {
			c.start()
			c.awaitOutput("continues when the pipeline takes rows again")
			c.awaitReader("paused", false)
			c.source.must("UPDATE paused SET n = 1 WHERE id % 1000 = 0", "ALTER TABLE later DROP "+c.source.choose("CONSTRAINT later_pkey", "PRIMARY KEY"))
			c.awaitUpdate("later")
		})
		c.awaitSums("paused")
		if strings.Contains(c.worker.Output(), "paused again") {
			c.Error("the paused snapshot has not resumed")
		}
	}, fromEachServer...)
}

func (c *copying) awaitUpdate(table string) {
	c.Helper()
	rig.Until(c.T, func() error { return c.source.returns("UPDATE "+table+" SET id = id", "") })
}

// The server ended the build with "deadlock detected".
func TestPublishingWaitsForAnIndexBuild(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.useLeastRights()
	c.source.must(`CREATE TABLE tags (id int PRIMARY KEY); INSERT INTO tags VALUES (1); CREATE SEQUENCE gate;
		CREATE FUNCTION slow(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
		$$BEGIN WHILE NOT (SELECT is_called FROM public.gate) LOOP PERFORM pg_sleep(0.05); END LOOP; RETURN n; END$$`)
	built := make(chan error, 1)
	go func() { built <- c.source.returns("CREATE INDEX CONCURRENTLY ON tags (slow(id))", "") }()
	rig.Until(t, func() error { return c.source.returns("SELECT count(*) FROM pg_index WHERE NOT indisvalid", "1") })
	c.start()
	c.awaitOutput(`publishing public.tags waits for the open transaction of process \d+ \(user postgres`)
	c.source.must("SELECT nextval('gate')")
	if err := <-built; err != nil {
		t.Fatal(err)
	}
	c.awaitEqual()
}

// A short time-out alone would wait for the end of a vacuum, which the server cancels only for one who waits longer.
func TestPublishingOutlastsAutovacuum(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.source.must("ALTER SYSTEM SET autovacuum_naptime = 1", "SELECT pg_reload_conf()")
	c.useLeastRights()
	c.source.must(`CREATE TABLE t (id int PRIMARY KEY, n int) WITH (fillfactor = 10, autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1);
		INSERT INTO t SELECT generate_series(1, 90000), 0`)
	rig.Until(t, func() error {
		return c.source.returns("SELECT mode FROM pg_locks WHERE relation = 't'::regclass", "ShareUpdateExclusiveLock")
	})
	c.start()
	c.awaitSums("t")
}

// These tables stayed published, so the server refused the application's updates until a person acted.
func TestNoPublicationKeepsUpdatesFailing(t *testing.T) {
	t.Parallel()
	for name, migration := range map[string][2]string{
		"key":     {"DROP CONSTRAINT t_pkey", "ADD PRIMARY KEY (id)"},
		"virtual": {"REPLICA IDENTITY FULL, ADD twice int GENERATED ALWAYS AS (2 * id)", "DROP twice"},
	} {
		for _, when := range []string{"live", "stopped"} {
			t.Run(name+"/"+when, func(t *testing.T) {
				t.Parallel()
				c := newCopy(t, postgres18, postgres)
				c.useLeastRights()
				c.source.must("CREATE TABLE other (id int PRIMARY KEY); CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
				c.edit("sinks:\n", "  single: {from: shop.t, schema: {id: int64}, table: id}\nsinks:\n  out: {from: single, topic: out}\n")
				c.start()
				c.awaitEqual()
				if when == "stopped" {
					c.stop()
				}
				c.source.must("ALTER TABLE t " + migration[0])
				if when == "stopped" {
					c.start()
				}
				if c.worker.Wait() == nil {
					t.Error("the run has ended without an error")
				}
				c.awaitOutput("removed public.t from the publication")
				c.source.must("UPDATE t SET id = 2", "ALTER TABLE t "+migration[1])
				c.start("--rebuild-state", "single")
				c.awaitEqual()
			})
		}
	}
}

func TestAnIndexIsTheRemedyForAMissingKey(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.source.must(`CREATE TABLE other (id int PRIMARY KEY); CREATE TABLE nullable (id int UNIQUE); CREATE TABLE plain (id int NOT NULL UNIQUE);
		CREATE TABLE divided (id int NOT NULL UNIQUE) PARTITION BY LIST (id); CREATE TABLE rest PARTITION OF divided DEFAULT; INSERT INTO divided VALUES (1)`)
	c.start()
	for table, identity := range map[string]string{"nullable": "FULL", "plain": "USING INDEX", "divided": "USING INDEX"} {
		c.source.must(c.awaitOutput(`table public.` + table + ` is suspended: .*?; (ALTER .*` + identity + `.*;)`)[1])
	}
	c.awaitEqual()
	c.source.must("UPDATE divided SET id = 2")
	c.awaitEqual()
}

func TestWarningOfASynchronousStandby(t *testing.T) {
	t.Parallel()
	const warning = "can take the pipeline for a synchronous standby"
	c := newCopy(t, postgres, postgres)
	c.source.must("CREATE TABLE t (id int PRIMARY KEY)")
	c.start()
	c.awaitEqual()
	c.source.must("ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (a, *)'", "SELECT pg_reload_conf()")
	c.awaitOutput(warning)
	c.stop()
	c.prints(0, warning, "lint --connect")
	c.start()
	c.awaitOutput(warning)
}
