//go:build unix

package database

import (
	"bytes"
	"cmp"
	"io/fs"
	"os"
	"strings"
	"testing"
)

const (
	plainTable = `CREATE TABLE @ (id int PRIMARY KEY, a int, b int, s varchar(9)); INSERT INTO @ SELECT i, i * 10, i * 100, 's' FROM generate_series(1, 5) i`
	keyless    = `CREATE TABLE @ (id int, a int); ALTER TABLE @ REPLICA IDENTITY FULL; INSERT INTO @ VALUES (1, 1), (1, 1), (2, NULL), (3, 3)`
	partitions = `CREATE TABLE @ (id int PRIMARY KEY, a int) PARTITION BY RANGE (id); CREATE TABLE @_1 PARTITION OF @ FOR VALUES FROM (0) TO (10);
		CREATE TABLE @_2 (a int, id int NOT NULL); ALTER TABLE @ ATTACH PARTITION @_2 FOR VALUES FROM (10) TO (20); INSERT INTO @ VALUES (1, 1), (2, 2), (11, 3)`
	withEnum   = `CREATE TYPE @_e AS ENUM ('x', 'y'); CREATE TABLE @ (id int PRIMARY KEY, e @_e); INSERT INTO @ VALUES (1, 'x'), (2, 'y'), (3, 'x')`
	tooDeep    = `(repeat('[', 2000) || repeat(']', 2000))::json`
	largeValue = `ALTER TABLE @ ADD big text; ALTER TABLE @ ALTER big SET STORAGE EXTERNAL; UPDATE @ SET big = repeat(id::text, 3000)`

	// The stream has the label x for a row whose label is y before and afterwards.
	labelsSwappedBack = `ALTER TYPE @_e RENAME VALUE 'x' TO 'z'; ALTER TYPE @_e RENAME VALUE 'y' TO 'x'; UPDATE @ SET id = id WHERE id = 2;
		ALTER TYPE @_e RENAME VALUE 'x' TO 'y'; ALTER TYPE @_e RENAME VALUE 'z' TO 'x'`
)

// postgresMigrations has transactions, divided by |, for a table @. All others than those with a snapshot must do without.
var postgresMigrations = []struct {
	name, table, steps string
	snapshot           bool
}{
	{"add_null", "", `ALTER TABLE @ ADD c text | UPDATE @ SET c = 'c' WHERE id = 2`, false},
	{"add_default", "", `ALTER TABLE @ ADD c int NOT NULL DEFAULT 7; ALTER TABLE @ ALTER c DROP DEFAULT; UPDATE @ SET c = 8 WHERE id = 2 |
		ALTER TABLE @ ADD d text[] DEFAULT '{"a,b",NULL}', ADD e timestamptz DEFAULT now(), ADD f text DEFAULT '', ADD g jsonb DEFAULT '{"a": "\""}'`, false},
	{"add_default_later", "", `ALTER TABLE @ ADD c int | ALTER TABLE @ ALTER c SET DEFAULT 3 | INSERT INTO @ (id) VALUES (9)`, false},
	{"rename_column", "", `ALTER TABLE @ RENAME a TO z | UPDATE @ SET z = 0 WHERE id = 2`, false},
	{"rename_table", "", `ALTER TABLE @ RENAME TO @_new | UPDATE @_new SET a = 0 WHERE id = 2`, false},
	{"drop_column", "", `ALTER TABLE @ DROP a | UPDATE @ SET b = 0 WHERE id = 2`, false},
	{"drop_table", "", `DROP TABLE @`, false},
	{"longer_text", "", `ALTER TABLE @ ALTER s TYPE varchar(99) | UPDATE @ SET s = repeat('s', 99) WHERE id = 2 | ALTER TABLE @ ALTER s TYPE text`, false},
	{"truncated", "", `TRUNCATE @; INSERT INTO @ (id) VALUES (7)`, false},
	{"vacuumed", "", `VACUUM FULL @ | CREATE INDEX ON @ (a) | ANALYZE @`, false},
	{"large_value", plainTable + ";" + largeValue, `UPDATE @ SET id = 20 WHERE id = 2 | UPDATE @ SET a = 0 | UPDATE @ SET id = 21 WHERE id = 20`, false},
	{"huge_value", plainTable + ";" + largeValue, `UPDATE @ SET big = repeat('0123456789', 300000) WHERE id = 2`, false},
	{"new_label", withEnum, `ALTER TYPE @_e ADD VALUE 'z' BEFORE 'x' | INSERT INTO @ VALUES (4, 'z')`, false},
	{"new_partition", partitions, `CREATE TABLE @_3 PARTITION OF @ DEFAULT | UPDATE @ SET id = 30 WHERE id = 2 | ALTER TABLE @ ADD c int DEFAULT 4`, false},
	{"drop_partition", partitions, `DROP TABLE @_2`, false},
	{"detach_partition", partitions, `ALTER TABLE @ DETACH PARTITION @_2`, false},
	{"truncate_partition", partitions, `TRUNCATE @_2`, false},
	{"keyless_partition", `CREATE TABLE @ (id int, a int) PARTITION BY LIST (a); CREATE TABLE @_1 PARTITION OF @ FOR VALUES IN (1); CREATE TABLE @_2 PARTITION OF @ FOR VALUES IN (2);
		ALTER TABLE @_1 REPLICA IDENTITY FULL; ALTER TABLE @_2 REPLICA IDENTITY FULL; ALTER TABLE @ REPLICA IDENTITY FULL; INSERT INTO @ VALUES (1, 1), (1, 2), (1, 2)`, `VACUUM FULL @_2`, false},
	{"rewritten_partitions", partitions, `ALTER TABLE @ ALTER a TYPE int USING a * 100`, false},
	{"keyless_rows", keyless + ";" + largeValue, `DELETE FROM @ WHERE ctid = (SELECT min(ctid) FROM @ WHERE id = 1) | UPDATE @ SET a = 5 WHERE id = 2`, false},

	{"add_volatile", "", `ALTER TABLE @ ADD c float8 DEFAULT random(), ADD d serial`, true},
	{"add_and_vacuum", "", `ALTER TABLE @ ADD c int DEFAULT 7 | VACUUM FULL @`, true},
	{"retyped", "", `ALTER TABLE @ ALTER a TYPE numeric(30, 2) USING a / 3.0`, true},
	{"rewritten", "", `ALTER TABLE @ ALTER a TYPE int USING a * 100`, true},
	{"other_key", "", `ALTER TABLE @ DROP CONSTRAINT @_pkey, ADD PRIMARY KEY (id, a) | INSERT INTO @ VALUES (1, 0)`, true},
	{"key_for_a_while", "", `ALTER TABLE @ DROP CONSTRAINT @_pkey, ADD PRIMARY KEY (id, a); INSERT INTO @ VALUES (1, 0); DELETE FROM @ WHERE a = 0;
		ALTER TABLE @ DROP CONSTRAINT @_pkey, ADD PRIMARY KEY (id)`, true},
	{"identity_for_a_while", "", `ALTER TABLE @ ALTER a SET NOT NULL, ADD CONSTRAINT @_u UNIQUE (a); ALTER TABLE @ REPLICA IDENTITY USING INDEX @_u;
		UPDATE @ SET id = 9 WHERE id = 2; ALTER TABLE @ REPLICA IDENTITY DEFAULT`, true},
	{"swap_columns", "", `ALTER TABLE @ RENAME a TO z; ALTER TABLE @ RENAME b TO a; ALTER TABLE @ RENAME z TO b | UPDATE @ SET a = 0 WHERE id = 2`, true},
	{"replace_column", "", `ALTER TABLE @ DROP s, ADD s varchar(9)`, true},
	{"borrow_name", "", `ALTER TABLE @ DROP s, ADD s varchar(9); UPDATE @ SET s = 'new' WHERE id = 2; ALTER TABLE @ RENAME s TO z`, true},
	{"came_and_went", "", `ALTER TABLE @ ADD c int; UPDATE @ SET c = 1; ALTER TABLE @ DROP c; ALTER TABLE @ ADD c int`, true},
	{"rename_twice", "", `ALTER TABLE @ RENAME a TO y; UPDATE @ SET y = 0 WHERE id = 2; ALTER TABLE @ RENAME y TO z`, true},
	{"swap_tables", "", `CREATE TABLE @_new (z text, id int PRIMARY KEY, a int); INSERT INTO @_new VALUES ('z', 1, 2) |
		ALTER TABLE @ RENAME TO @_old; ALTER TABLE @_new RENAME TO @`, true},
	{"recreated", "", `DROP TABLE @; CREATE TABLE @ (id text PRIMARY KEY); INSERT INTO @ VALUES ('a')`, true},
	{"rename_label", withEnum, `ALTER TYPE @_e RENAME VALUE 'x' TO 'z'`, true},
	{"label_for_a_while", withEnum, `ALTER TYPE @_e ADD VALUE 'z' | INSERT INTO @ VALUES (4, 'z'); ALTER TYPE @_e RENAME VALUE 'z' TO 'w'`, true},
	{"labels_swapped_back", withEnum, labelsSwappedBack, true},
	{"nested_label", withEnum + `; CREATE DOMAIN @_d AS @_e; ALTER TABLE @ ALTER e TYPE @_d[] USING ARRAY[e]`, `ALTER TYPE @_e RENAME VALUE 'x' TO 'z'`, true},
	{"composite", plainTable + `; CREATE TYPE @_c AS (x int); ALTER TABLE @ ADD c @_c DEFAULT ROW(1)`, `ALTER TYPE @_c ADD ATTRIBUTE y int`, true},
	{"attach_default", partitions, `CREATE TABLE @_3 (LIKE @); INSERT INTO @_3 VALUES (30, 1); ALTER TABLE @ ATTACH PARTITION @_3 DEFAULT`, true},
	{"partition_for_a_while", partitions, `CREATE TABLE @_3 PARTITION OF @ DEFAULT; INSERT INTO @ VALUES (30, 1); DROP TABLE @_3`, true},
	{"infinite", `CREATE TABLE @ (id int, d date, t timestamptz, n numeric(5, 2), PRIMARY KEY (id, d)); INSERT INTO @ VALUES (1, 'today', now(), 1)`,
		`INSERT INTO @ VALUES (2, 'infinity', NULL, 1), (3, 'today', '0044-03-15 BC', 1), (4, 'today', NULL, 'NaN') | DELETE FROM @ WHERE id = 1`, true},
	{"keyless_altered", keyless, `ALTER TABLE @ ADD c int DEFAULT 1 | DELETE FROM @ WHERE id = 2`, true},
}

func TestPostgresMigrations(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"live", "stopped"} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			c := newCopy(t, postgres, postgres)
			for _, m := range postgresMigrations {
				c.source.must(strings.ReplaceAll(cmp.Or(m.table, plainTable), "@", m.name))
			}
			c.start()
			c.awaitEqual()
			if when == "stopped" {
				c.stop()
			}
			for _, m := range postgresMigrations {
				c.source.must(strings.Split(strings.ReplaceAll("UPDATE @ SET id = id WHERE id = 1 |"+m.steps, "@", m.name), "|")...)
			}
			if when == "stopped" {
				c.start()
			}
			c.source.must("UPDATE add_null SET s = 'last'")
			c.awaitEqual()
			for _, m := range postgresMigrations {
				if !m.snapshot && strings.Contains(c.worker.Output(), "reading table public."+m.name) {
					t.Errorf("%s has taken a snapshot", m.name)
				}
			}
			c.awaitOutput(`reading table public.rewritten again, because a column was altered and the table rewritten`)
			c.await("SELECT count(*) FROM shop.recreated__dropped", "5")
			c.await("SELECT pg_typeof(d), pg_typeof(t), pg_typeof(n) FROM shop.infinite LIMIT 1", "date|timestamp with time zone|numeric")
			c.awaitOutput(`copying the new column public.add_null.c`)
		})
	}
}

func TestPostgresExclusions(t *testing.T) {
	t.Parallel()
	const (
		secret  = "Zq8xK2vNw7"
		columns = `SELECT string_agg(table_name || '.' || column_name, ' ' ORDER BY table_name, column_name) FROM information_schema.columns
			WHERE table_schema = 'shop' AND table_name !~ '^millrace_'`
	)
	c := newCopy(t, postgres, postgres)
	run := func(statements string) { c.source.must(strings.ReplaceAll(statements, "?", "'"+secret+"'")) }
	run(`CREATE TABLE users (id int PRIMARY KEY, note text, pin text); INSERT INTO users VALUES (1, 'a', ?);
		CREATE TABLE cards (id int PRIMARY KEY, number text); INSERT INTO cards VALUES (1, ?);
		CREATE TABLE audit (id text PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE old PARTITION OF audit DEFAULT; INSERT INTO audit VALUES (?)`)
	c.sourceOption("exclude: audit")
	c.sourceOption("columns: cards.id")
	c.sourceOption("exclude_columns: [users.pim]")
	c.start()
	c.awaitOutput(`"users.pim" matches nothing`)
	c.worker.Kill()
	c.edit("pim", "pin")
	c.start()
	c.await(columns, "cards.id users.id users.note")

	run(`ALTER TABLE users DROP note; ALTER TABLE users RENAME pin TO note; ALTER TABLE users ADD pin text DEFAULT ?; UPDATE users SET id = 2;
		ALTER TABLE cards RENAME TO wallet; ALTER TABLE wallet ADD code text DEFAULT ?; ALTER TABLE audit DETACH PARTITION old; ALTER TABLE audit RENAME TO trail`)
	c.await("SELECT id FROM shop.users", "2")
	c.stop()
	run("UPDATE users SET id = 3")
	c.start()
	c.await("SELECT id FROM shop.users", "3")
	c.await(columns, "users.id users.note__dropped wallet.id")
	c.awaitOutput(`column public.users.note stays excluded.* edit the pattern`)
	c.stop()
	err := fs.WalkDir(os.DirFS(c.data), ".", func(path string, _ fs.DirEntry, err error) error {
		if data, _ := os.ReadFile(c.data + "/" + path); bytes.Contains(data, []byte(secret)) {
			t.Errorf("%s has an excluded value", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	c.edit("users.pin", "users.code")
	c.start()
	c.await("SELECT note FROM shop.users", secret)
	c.stop()
	c.edit("users.code", "users.pin, users.note")
	c.start()
	c.await(columns, "users.id users.note__dropped wallet.id")
}

func TestPostgresSuspendsAndResumes(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.source.must(`CREATE ROLE app LOGIN REPLICATION; GRANT ALL ON SCHEMA public TO app; GRANT CREATE ON DATABASE postgres TO app;
		CREATE TABLE others (id int PRIMARY KEY); SET ROLE app;
		CREATE TABLE good (id int PRIMARY KEY, doc json); CREATE TABLE bare (id int); CREATE UNLOGGED TABLE cache (id int PRIMARY KEY);
		CREATE TABLE deferred (id int PRIMARY KEY DEFERRABLE); CREATE TABLE retyped (LIKE good INCLUDING ALL); CREATE TABLE mended (LIKE good INCLUDING ALL);
		INSERT INTO good VALUES (1); INSERT INTO bare VALUES (1); INSERT INTO deferred VALUES (1), (2); INSERT INTO retyped SELECT 1, ` + tooDeep)
	c.source.url = strings.Replace(c.source.url, "//postgres", "//app", 1)
	c.start()
	c.awaitEqual("good", "mended")
	c.source.must("UPDATE bare SET id = 2; INSERT INTO mended SELECT 1, " + tooDeep)
	c.awaitOutput(`table public.retyped is suspended: column doc: .* is not JSON`)
	c.awaitOutput(`table public.mended is suspended: column doc`)
	for _, table := range []string{"bare", "cache", "deferred", "others"} {
		fix := c.awaitOutput(`table public.` + table + ` is suspended: .*?; ((ALTER|GRANT) .*;)`)[1]
		c.source.must(strings.ReplaceAll(fix, `\"`, `"`))
	}
	c.awaitEqual("bare", "cache", "deferred", "others")

	c.source.must("UPDATE deferred SET id = 3 - id; ALTER TABLE good DROP CONSTRAINT good_pkey")
	c.awaitOutput("table public.good is suspended")
	c.until(func() error { return c.source.returns("UPDATE good SET id = 2", "") })
	c.source.must("ALTER TABLE good ADD PRIMARY KEY (id); ALTER TABLE retyped ALTER doc TYPE text; UPDATE mended SET doc = NULL")
	c.awaitEqual("good", "retyped")
	c.stop()
	c.start()
	c.awaitEqual()

	c.source.must("DROP TABLE others; DROP PUBLICATION " + c.source.must("SELECT pubname FROM pg_publication") + "; UPDATE good SET id = 3")
	c.awaitEqual()
	c.stop()
	c.source.must("SELECT pg_terminate_backend(active_pid, 60000) FROM pg_replication_slots", "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots", "UPDATE good SET id = 4")
	c.start()
	c.awaitOutput("no longer exists")
	c.worker.Kill()
	c.start("--rebuild-state", "shop")
	c.awaitEqual()
}

func TestPostgresTypesOnATemporaryLog(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	const insert = `INSERT INTO kinds VALUES (ARRAY[@], 5, '{{1,2},{3,4}}', 'NaN', 1e29, 12000, 0.00012, '{1e25}', '-Infinity', '0001-01-01', '{2024-03-31 02:30}',
		'1 mon', 'a:1', '[1,5)', 1.5, 'null', '{"\\x00"}', '{"{}",NULL}', 'a', '24:00'); INSERT INTO kinds VALUES (ARRAY[-@]);
		INSERT INTO parent VALUES (@); INSERT INTO child VALUES (-@); INSERT INTO "a.""b" VALUES (@)`
	c.source.must(`CREATE DOMAIN positive AS numeric(4, 1) CHECK (VALUE > 0);
		CREATE TABLE kinds (id int[] PRIMARY KEY, a positive, b int[][], c numeric, d numeric(40, 10), e numeric(2, -3), f numeric(2, 5), g numeric(30)[], h real, i timestamp,
			j timestamp[], k interval, l tsvector, m int4range, n money, o jsonb, p bytea[], q jsonb[], r char(3), s time);
		CREATE TABLE parent (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (id * 2) STORED); CREATE TABLE child (PRIMARY KEY (id)) INHERITS (parent);
		CREATE TABLE "a.""b" ("c.'d" int PRIMARY KEY, c int)`, strings.ReplaceAll(insert, "@", "1"))
	c.worker = c.command("run")
	c.await("TABLE shop.parent", "1")
	c.source.must(strings.ReplaceAll(insert, "@", "2"), "CREATE TABLE later (id int PRIMARY KEY)")
	c.awaitEqual(`a."b`, "later")
	c.await("TABLE shop.kinds ORDER BY id::int[]", c.source.must("UPDATE kinds SET r = 'abc'", "TABLE kinds ORDER BY id"))
	c.await("SELECT (SELECT sum(id) FROM shop.parent), (SELECT sum(id) FROM shop.child)", "3|-3")
	c.awaitOutput("column public.parent.twice is left out, because it is generated")
	c.stop()
	if err := c.source.returns("SELECT count(*) FROM pg_publication", "0"); err != nil {
		t.Error(err)
	}
}

// An update omits a large value, which the target lacks if the row has been an error row.
func TestPostgresMendedErrorRow(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.file += "  errors: {from: shop.errors, stdout: {}}\n"
	c.source.must(`CREATE TABLE t (id int PRIMARY KEY, doc json); INSERT INTO t VALUES (1, ` + tooDeep + `), (2, NULL);` + strings.ReplaceAll(largeValue, "@", "t"))
	c.start()
	c.await("SELECT id FROM shop.t", "2")
	c.awaitOutput("table public.t: column doc")
	c.source.must("UPDATE t SET doc = NULL")
	c.awaitEqual()
}

func TestPostgresKilledInASnapshot(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.sinkOption("max_backlog: 1MiB")
	c.source.must("CREATE TABLE small (id int PRIMARY KEY)")
	c.start()
	for name, identity := range map[string]string{"keyed": "ADD PRIMARY KEY (id)", "keyless": "REPLICA IDENTITY FULL"} {
		on := strings.NewReplacer("@", name).Replace
		c.source.must(on("CREATE TABLE @ AS SELECT id, repeat(md5(id::text), 30) AS s FROM generate_series(1, 60000) id; ALTER TABLE @ " + identity))
		c.await(on("SELECT count(*) > 0 FROM pg_class WHERE relname ~ '^millrace_|^@$' AND relkind = 'r' AND pg_relation_size(oid) > 1e6"), "t")
		c.worker.Kill()
		c.source.must(on("DELETE FROM @ WHERE id % 1000 = 1; UPDATE @ SET id = -id WHERE id % 1000 = 2; UPDATE @ SET s = '' WHERE id % 1000 = 3"))
		c.start()
		const sum = "SELECT count(*), sum(hashtext(id || s)) FROM "
		c.await(sum+"shop."+name, c.source.must(sum+name))
	}
}

func TestPostgresNamedPublication(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.source.must(`CREATE ROLE reader LOGIN REPLICATION IN ROLE pg_read_all_data; CREATE PUBLICATION everything FOR ALL TABLES`,
		strings.ReplaceAll(plainTable, "@", "plain"), strings.ReplaceAll(partitions, "@", "divided"))
	c.source.url = strings.Replace(c.source.url, "//postgres", "//reader", 1)
	c.sourceOption("publication: everything")
	c.start()
	fix := c.awaitOutput(`table public.divided is suspended: .*?; (ALTER .*;)`)[1]
	c.source.must(strings.ReplaceAll(fix, `\"`, `"`))
	c.awaitEqual()
	c.source.must("ALTER TABLE plain SET UNLOGGED; UPDATE plain SET a = 0; ALTER TABLE plain SET LOGGED; UPDATE divided SET a = 0; CREATE TABLE later (id int PRIMARY KEY)")
	c.awaitEqual()
}
