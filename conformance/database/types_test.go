//go:build unix

package database

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// keptTypes has two values of each type, of which the first is less if the type has an order.
var keptTypes = []struct {
	name, low, high string
	ordered         bool
}{
	{"smallint", "-32768", "9", true}, {"integer", "9", "10", true}, {"oid", "9", "4294967295", true}, {"real", "0.1", "3.4028235e38", true},
	{"numeric", "9", "10.50", true}, {"numeric(40,3)", "9", "10.5", true}, {"money", "-92233720368547758.08", "1234.5", true},
	{"varchar(5)", `a "\`, "ääää ", true}, {"char(3)", "", "a", true}, {`"char"`, "a", `\377`, true}, {"name", "NULL", "a,b", true},
	{"interval", "-1 mon +9 days -00:00:01.5", "10 days", true}, {"interval day to second(2)", "9 days", "10 days 0.25 s", true},
	{"time(3)", "09:00:00.125", "24:00", true}, {"timetz", "10:00+05:30", "09:00-02", true},
	{"timestamp(0)", "2020-01-02 03:04:05", "infinity", true}, {"timestamptz(3)", "2020-01-02 03:04:05.678+01", "9999-12-31", true},
	{"uuid", "00000000-0000-0000-0000-000000000009", "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11", true},
	{"inet", "9.0.0.1", "10.0.0.1/8", true}, {"cidr", "9.0.0.0/8", "2001:db8::/32", true}, {"macaddr", "08:00:2b:01:02:03", "18:00:2b:01:02:03", true},
	{"bit(3)", "001", "100", true}, {"varbit(9)", "", "10", true}, {"pg_lsn", "9/0", "10/0", true}, {"tsvector", "a:1", "'b c':2A", true},
	{"int4range", "empty", "[10,)", true}, {"tstzrange", "[2020-01-01,2020-02-01)", "[2021-01-01,infinity]", true}, {"datemultirange", "{}", "{[2020-01-01,2020-02-01)}", true},
	{"jsonb", `9`, `{"a": [1.50]}`, true}, {"json", `{"b":1,  "a":2, "b":"\u0000"}`, "null", false}, {"jsonpath", "$.a[*]", "$.b", false},
	{"xml", "a<b/>", "<a>\t</a>", false}, {"point", "(0.1,1e300)", "(1,2)", false}, {"box", "(1,1),(0,0)", "(2,2),(1,1)", false},
}

// awaitSame waits until the target answers a query as the source does. The schema is @.
func (c *copying) awaitSame(query string) {
	c.Helper()
	c.await(strings.ReplaceAll(query, "@", "shop"), c.source.must(strings.ReplaceAll(query, "@", "public")))
}

// awaitSameTypes is awaitSame for the types and keys of all tables.
func (c *copying) awaitSameTypes() {
	c.Helper()
	c.awaitSame(`SELECT relname, attname, format_type(atttypid, atttypmod), attnum = ANY (conkey) FROM pg_class c JOIN pg_attribute ON attrelid = c.oid
		LEFT JOIN pg_constraint ON conrelid = c.oid AND contype = 'p'
		WHERE relnamespace = '@'::regnamespace AND relkind = 'r' AND attnum > 0 AND NOT attisdropped AND relname || attname !~ 'millrace_|__dropped' ORDER BY 1, 2`)
}

// An interval was text in the copy, so 9 days were more than 10.
func TestPostgresKeepsTypes(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	each := func(statements string) {
		for i, typ := range keptTypes {
			identity := "REPLICA IDENTITY FULL"
			if typ.ordered {
				identity = "ADD PRIMARY KEY (v, list)"
			}
			literal := func(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'::" + typ.name }
			c.source.must(strings.NewReplacer("TABLE_", fmt.Sprint("t", i), "TYPE_", typ.name, "IDENTITY_", identity, "LOW_", literal(typ.low), "HIGH_", literal(typ.high)).Replace(statements))
		}
	}
	awaitSame := func() {
		t.Helper()
		c.awaitSameTypes()
		for i, typ := range keptTypes {
			order := "n"
			if typ.ordered {
				order = "v, list"
			}
			c.awaitSame(fmt.Sprintf("SELECT n, v, list, grid, added FROM @.t%d ORDER BY %s", i, order))
		}
	}
	each(`CREATE TABLE TABLE_ (n int, v TYPE_, list TYPE_[], grid TYPE_[]); ALTER TABLE TABLE_ IDENTITY_;
		INSERT INTO TABLE_ VALUES (1, HIGH_, ARRAY[LOW_, NULL], ARRAY[HIGH_, NULL]), (2, LOW_, '{}', NULL)`)
	c.start()
	c.awaitSameTypes()
	each("ALTER TABLE TABLE_ ADD added TYPE_ DEFAULT HIGH_; INSERT INTO TABLE_ VALUES (3, LOW_, ARRAY[HIGH_], ARRAY[LOW_], LOW_)")
	awaitSame()
	each("DELETE FROM TABLE_ WHERE n = 2; UPDATE TABLE_ SET v = LOW_ WHERE n = 1")
	awaitSame()
	c.worker.Kill()
	each("UPDATE TABLE_ SET grid = ARRAY[[LOW_, NULL], [HIGH_, LOW_]] WHERE n = 3")
	c.start()
	awaitSame()
}

func TestPostgresFollowsTypes(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.source.must(`CREATE TABLE t (id int, code varchar(2), v text, old int, PRIMARY KEY (id, code)); INSERT INTO t VALUES (1, 'a', '9 days', 7), (2, 'b', '10 days', 8);
		CREATE TABLE bag (code varchar(2)); ALTER TABLE bag REPLICA IDENTITY FULL; INSERT INTO bag VALUES ('a'), ('a'), ('b')`)
	c.start()
	migrate := func(statements string) {
		t.Helper()
		c.source.must(statements)
		c.awaitSameTypes()
		c.awaitCurrent()
	}
	c.awaitCurrent()
	file := c.target.must("SELECT pg_relation_filenode('shop.t')")
	migrate(`ALTER TABLE t DROP old, ALTER code TYPE varchar(9); UPDATE t SET code = 'longer' WHERE id = 1; INSERT INTO t VALUES (3, 'longest');
		ALTER TABLE bag ALTER code TYPE text; UPDATE bag SET code = 'longer' WHERE code = 'b'`)
	c.await("SELECT pg_relation_filenode('shop.t')", file)
	if strings.Contains(c.worker.Output(), "reading table") {
		t.Error("a longer text has taken a snapshot")
	}
	migrate("ALTER TABLE t ALTER id TYPE bigint, ALTER v TYPE interval USING v::interval; INSERT INTO t VALUES (1e12, 'big')")
	c.awaitSame("SELECT max(v), avg(v) FROM @.t")
	c.await("SELECT old__dropped FROM shop.t WHERE id = 2", "8")
	migrate("DELETE FROM t WHERE id > 3; ALTER TABLE t ALTER id TYPE smallint, ALTER code TYPE varchar(1) USING left(code, 1)")
	migrate("ALTER TABLE t ALTER code TYPE uuid USING md5(code)::uuid")

	c.source.must(`CREATE TYPE mood AS ENUM ('sad'); CREATE DOMAIN short AS varchar(3);
		CREATE TABLE others (a mood PRIMARY KEY, b mood[], c regclass, d short[]); INSERT INTO others VALUES ('sad', '{sad}', 'others', '{a}')`)
	c.await("SELECT pg_typeof(a), pg_typeof(b), pg_typeof(c), pg_typeof(d) FROM shop.others", "text|text[]|text|character varying[]")
}

func TestCopyOfAReleaseKeepsItsTypes(t *testing.T) {
	t.Parallel()
	const types = "SELECT pg_typeof(id), pg_typeof(took) FROM shop.later"
	c := newCopy(t, postgres, postgres)
	c.source.must("CREATE TABLE t (id bigint PRIMARY KEY); INSERT INTO t VALUES (1)")
	c.start()
	c.awaitCurrent()
	c.stop()
	c.target.must(`UPDATE shop.millrace_tables SET definition = regexp_replace(definition, ',"Declared":"[^"]*"', '', 'g')`)
	c.source.must("CREATE TABLE later (id int PRIMARY KEY, took interval); INSERT INTO later VALUES (1, '9 days')")
	c.start()
	c.await(types, "bigint|text")
	c.worker.Kill()
	c.source.must("DROP TABLE t; ALTER TABLE later ALTER id TYPE smallint USING 2")
	c.start()
	c.awaitEqual()
	c.await(types, "bigint|text")

	c.stop()
	c.target.must("DROP SCHEMA shop CASCADE")
	c.start()
	c.await(types, "smallint|interval")
}

// A numeric without a limit was a String, whose maximum of 9 and 10 is 9.
func TestNumbersAndDatesInClickHouse(t *testing.T) {
	t.Parallel()
	c, house := newCopy(t, postgres, ""), startClickHouse(t)
	c.file += fmt.Sprintf(`  house: {from: shop, clickhouse: {url: %q, tables: "db.{table}", drops: apply}}`, house)
	await := func(query string, want ...string) {
		t.Helper()
		c.until(func() error {
			if got, err := house.lines(query); err != nil || !slices.Equal(got, want) {
				return fmt.Errorf("%s: got %q (%v), want %q", query, got, err, want)
			}
			return nil
		})
	}
	c.source.must(`CREATE TABLE t (id numeric PRIMARY KEY, n numeric, v text, day date, at timestamp);
		INSERT INTO t VALUES (9, 1 / 30000.0, '9', '9999-12-31', '9999-12-31 23:59:59.999999'), (10, -2.50, '10', '0001-01-01', '0001-01-01');
		CREATE TABLE odd (id int PRIMARY KEY, a numeric, b numeric, c numeric); INSERT INTO odd VALUES (1, 'NaN', 1, 1)`)
	c.start()
	await("SET max_table_size_to_drop = 1")
	await("SELECT max(id), sum(n), sum(id * id), max(day), min(day), max(at), min(at) FROM t FINAL",
		"10\t-2.499966666666666666666667\t181\t9999-12-31\t0001-01-01\t9999-12-31 23:59:59.999999\t0001-01-01 00:00:00.000000")
	c.source.must("DELETE FROM t WHERE id = 9; ALTER TABLE t ALTER v TYPE numeric USING v::numeric, ADD w numeric DEFAULT 0.5")
	await("SELECT sum(v + w) FROM t FINAL", "10.5")

	await("SELECT a, b + c FROM odd FINAL", "NaN\t2")
	c.source.must("UPDATE odd SET b = 1e-31")
	await("SELECT a, b, c + 1 FROM odd FINAL", "NaN\t0."+strings.Repeat("0", 30)+"1\t2")
	c.awaitOutput("db.odd is read again, and a column becomes text.*column b .* would be rounded")
	c.worker.Kill()
	c.source.must("DROP TABLE t; ALTER TABLE odd ALTER a TYPE numeric(38, 10) USING 3")
	c.start()
	await("SELECT a + c, toTypeName(b) FROM odd FINAL", "4\tNullable(String)")
	await("SHOW TABLES", "odd")
}
