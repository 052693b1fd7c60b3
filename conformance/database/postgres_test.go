//go:build unix

package database

import (
	"cmp"
	"strings"
	"testing"
)

const (
	plainTable = `CREATE TABLE @ (id int PRIMARY KEY, a int, b int, s varchar(9)); INSERT INTO @ SELECT i, i * 10, i * 100, 's' FROM generate_series(1, 5) i`
	keyless    = `CREATE TABLE @ (id int, a int); ALTER TABLE @ REPLICA IDENTITY FULL; INSERT INTO @ VALUES (1, 1), (1, 1), (2, NULL), (3, 3)`
	partitions = `CREATE TABLE @ (id int PRIMARY KEY, a int) PARTITION BY RANGE (id); CREATE TABLE @_1 PARTITION OF @ FOR VALUES FROM (0) TO (10);
		CREATE TABLE @_2 (a int, id int NOT NULL); ALTER TABLE @ ATTACH PARTITION @_2 FOR VALUES FROM (10) TO (20); INSERT INTO @ VALUES (1, 1), (2, 2), (11, 3)`
	withEnum   = `CREATE TYPE @_e AS ENUM ('x', 'y'); CREATE TABLE @ (id int PRIMARY KEY, e @_e); INSERT INTO @ VALUES (1, 'x'), (2, 'y'), (3, 'x')`
	largeValue = `ALTER TABLE @ ADD big text; ALTER TABLE @ ALTER big SET STORAGE EXTERNAL; UPDATE @ SET big = repeat(id::text, 3000)`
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
	{"rename_label", withEnum, `ALTER TYPE @_e RENAME VALUE 'x' TO 'z'`, true},
	{"label_for_a_while", withEnum, `ALTER TYPE @_e ADD VALUE 'z' | INSERT INTO @ VALUES (4, 'z'); ALTER TYPE @_e RENAME VALUE 'z' TO 'w'`, true},
	{"nested_label", withEnum + `; CREATE DOMAIN @_d AS @_e; ALTER TABLE @ ALTER e TYPE @_d[] USING ARRAY[e]`, `ALTER TYPE @_e RENAME VALUE 'x' TO 'z'`, true},
	{"composite", plainTable + `; CREATE TYPE @_c AS (x int); ALTER TABLE @ ADD c @_c DEFAULT ROW(1)`, `ALTER TYPE @_c ADD ATTRIBUTE y int`, true},
	{"drop_partition", partitions, `DROP TABLE @_2`, true},
	{"detach_partition", partitions, `ALTER TABLE @ DETACH PARTITION @_2`, true},
	{"truncate_partition", partitions, `TRUNCATE @_2`, true},
	{"attach_partition", partitions, `CREATE TABLE @_3 (LIKE @); INSERT INTO @_3 VALUES (30, 1); ALTER TABLE @ ATTACH PARTITION @_3 DEFAULT`, true},
	{"partition_for_a_while", partitions, `CREATE TABLE @_3 PARTITION OF @ DEFAULT; INSERT INTO @ VALUES (30, 1); DROP TABLE @_3`, true},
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
			c.awaitOutput(`copying the new column public.add_null.c`)
		})
	}
}
