//go:build unix

package sinks

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/sinktest"
)

// postgres is a server whose schema public is empty at the start of each test.
type postgres struct {
	*rig.Postgres
	t *testing.T
}

func (db postgres) Must(sql string) string {
	db.t.Helper()
	out, err := db.Query(sql)
	if err != nil {
		db.t.Fatal(err)
	}
	return out
}

// sink plans a sink to the table t.
func (db postgres) sink(schema, source, keys, options string) subject {
	db.t.Helper()
	return newSubject(db.t, "postgres", schema, source, fmt.Sprintf("postgres: {url: %q, table: t, %s}, %s", db.URL(), options, keys))
}

func onPostgres(t *testing.T, test func(*testing.T, *rig.Postgres)) {
	for _, version := range rig.PostgresVersions {
		t.Run(fmt.Sprint(version), func(t *testing.T) {
			t.Parallel()
			test(t, rig.StartPostgres(t, version, "--timezone=Asia/Tokyo", "--datestyle=SQL,DMY", "--synchronous_commit=off"))
		})
	}
}

func TestPostgres(t *testing.T) {
	t.Parallel()
	onPostgres(t, func(t *testing.T, server *rig.Postgres) {
		for name, test := range map[string]func(*testing.T, postgres){
			"contract": sqlContract[postgres], "every type": pgTypes, "hostile names": pgNames, "existing types": pgExistingTypes, "last change wins": pgLastChange,
			"rejections": pgRejections, "many chunks": pgChunks, "fixes": pgFixes, "refusals": pgRefusals, "altered table": pgAltered,
			"lost commits": sqlLostCommits[postgres], "racing writers": sqlRace[postgres], "frozen in COPY": pgFrozen, "no session state": pgSession,
			"swaps": pgSwaps, "swaps with a foreign key": pgReferencedSwaps, "earlier results": sqlEarlierResults[postgres], "silent server": pgSilent, "date keys": pgDateKeys,
			"corrected table": pgCorrected, "corrected upserts": pgCorrectedUpserts, "null keys": pgNullKeys, "repeated hour": pgRepeatedHour, "restored log": sqlRestored[postgres],
			"strict": sqlStrict[postgres], "many tables": sqlManyTables[postgres], "no rows": sqlNoRows[postgres], "edits": sqlEdits[postgres],
			"verdicts": pgVerdicts, "write only": pgWriteOnly, "earlier markers": pgEarlierMarkers, "foreign key": pgForeignKey, "outside changes": sqlOutside[postgres],
		} {
			t.Run(name, func(t *testing.T) {
				db := postgres{server, t}
				db.Must("SET client_min_messages = error; DROP SCHEMA public CASCADE; CREATE SCHEMA public")
				test(t, db)
			})
		}
	})
}

func pgTypes(t *testing.T, db postgres) {
	for _, keys := range []string{"", "key: id"} {
		s := db.sink("id: int64, "+everyType, "", keys, "create: true")
		s.send(`{"id":1,`+fullRow[1:], `{"id":2,`+emptyRow[1:])
		text := "$x$" + hostileText + "$x$"
		expect(t, db, `SELECT ok, n, x, d, s = `+text+`, b, at = '1938-01-02 03:04:05.000006Z', j, user_name = '', tags = ARRAY['NULL', NULL, `+text+`], items, grid, day = '1938-01-02', pg_typeof(day) FROM t ORDER BY id; DROP TABLE t`,
			`t|-9223372036854775808|0.30000000000000004|-9999999999999999.99|t|\x005cff|t|{"a": ["\\"]}|t|t|[{"sku": "\""}]|[[1], [], [2, 3]]|t|date`, "|||||||||f||[]||date")
	}
}

// A table that got its dates as midnights keeps their days when the column is declared date.
func pgDateKeys(t *testing.T, db postgres) {
	db.Must("CREATE TABLE t (day timestamptz PRIMARY KEY); INSERT INTO t VALUES ('2026-01-02 00:00+01'), ('2026-01-03 00:00+01')")
	s := db.sink("day: date", "table: day", "", "zone: Europe/Berlin")
	s.repair(db, "TYPE date")
	s.send(`-{"day":"2026-01-03"}`)
	if got := s.keys(); len(got) != 1 || got[0] != "2026-01-02" {
		t.Errorf("the keys are %q", got)
	}
}

func pgNames(t *testing.T, db postgres) {
	s := newSubject(t, "postgres", `'k"; --': string, '%s $1''\': int64, change: int64, c0: int64`, `table: {key: ['k"; --']}`,
		fmt.Sprintf(`postgres: {url: %q, table: '"a""; %%s"."excluded"'}`, db.URL()))
	s.schema = "k: string, v: int64, change: int64, c0: int64"
	s.repair(db, "CREATE SCHEMA", "CREATE TABLE")
	s.send(`{"k":"a","v":1,"change":2,"c0":3}`, `{"k":"b","v":1,"change":2,"c0":3}`)
	s.send(`{"k":"a","v":4,"change":5,"c0":6}`, `-{"k":"b","v":1,"change":2,"c0":3}`)
	expect(t, db, `SELECT "k""; --", "%s $1'\", change, c0 FROM "a""; %s".excluded`, "a|4|5|6")
}

// The server would round 1.26 into numeric(8,1), and ignore an offset in a timestamp.
func pgExistingTypes(t *testing.T, db postgres) {
	db.Must(`CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE DOMAIN tenths AS numeric(8,1);
		CREATE TABLE t (id serial, u uuid, m mood, d tenths, at timestamp(0), small int2, v varchar(2), ms mood[])`)
	s := db.sink("u: string|null, m: string|null, d: decimal(2)|null, at: timestamp|null, small: int64|null, v: string|null, ms: [string]", "", "", "zone: Europe/Berlin")
	s.deliver(sinktest.Delivery(s.rows(
		`{"u":"123e4567-e89b-12d3-a456-426614174000","m":"ok","d":1.20,"at":"2026-07-01T10:00:00Z","small":-32768,"v":"äö","ms":["sad"]}`,
		`{"u":"nope"}`, `{"m":"glad"}`, `{"d":1.26}`, `{"d":10000000}`, `{"at":"2026-07-01T10:00:00.5Z"}`, `{"small":32768}`, `{"v":"ab "}`)),
		"0/1: 22P02", "0/2: 22P02", "0/3: rounded", "0/4: 22003", "0/5: rounded", "0/6: 22003", "0/7: 3 characters")
	expect(t, db, "SET datestyle = ISO; SELECT u, m, d, at, small, v, ms FROM t", "123e4567-e89b-12d3-a456-426614174000|ok|1.2|2026-07-01 12:00:00|-32768|äö|{sad}")
}

func pgLastChange(t *testing.T, db postgres) {
	db.Must(`CREATE DOMAIN given AS int NOT NULL; CREATE TABLE t (k text, v given, note text DEFAULT 'new') PARTITION BY HASH (k);
		CREATE TABLE t0 PARTITION OF t FOR VALUES WITH (MODULUS 1, REMAINDER 0); CREATE UNIQUE INDEX ON t (k) INCLUDE (v);
		INSERT INTO t VALUES ('a', 0, 'kept'), ('gone', 0, 'kept')`)
	s := db.sink("k: string|null, v: int64|null", "table: k", "", "")
	s.deliver(sinktest.Delivery(
		s.rows(`{"k":"a","v":1}`, `-{"k":"a","v":1}`, `{"k":"a","v":2}`, `{"k":"b","v":1}`, `-{"k":"gone"}`, `-{"k":"never"}`),
		s.rows(`-{"k":"b"}`, `{"k":"c","v":3}`)))
	expect(t, db, "SELECT * FROM t ORDER BY k", "a|2|kept", "c|3|new")
	s.deliver(sinktest.Delivery(s.rows(`{"v":1}`, `-{}`)), "0/0: key cannot be null")

	db.Must("DROP TABLE t")
	onlyKeys := db.sink("a: int64, b: int64", "", "key: [b, a]", "create: true")
	onlyKeys.send(`{"a":1,"b":2}`, `{"a":1,"b":2}`)
	onlyKeys.send(`{"a":1,"b":2}`, `{"a":2,"b":2}`)
	expect(t, db, "SELECT * FROM t ORDER BY a", "1|2", "2|2")
}

func pgRejections(t *testing.T, db postgres) {
	for keys, duplicate := range map[string][]string{"": {"1/3: 23505"}, "key: n": nil} {
		db.Must(`CREATE TABLE parents (id int PRIMARY KEY);
			CREATE TABLE t (n int PRIMARY KEY CHECK (n > 0), j jsonb, parent int REFERENCES parents DEFERRABLE INITIALLY DEFERRED);
			CREATE OR REPLACE FUNCTION picky() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE EXCEPTION 'unlucky'; END $$;
			CREATE TRIGGER picky BEFORE INSERT ON t FOR EACH ROW WHEN (NEW.n = 13) EXECUTE FUNCTION picky()`)
		s := db.sink("n: int64, j: json|null, parent: int64|null", "", keys, "")
		d := sinktest.Delivery(s.rows(`{"n":1}`, `{"n":2,"j":["\u0000"]}`, `{"n":-3}`), s.rows(`{"n":4,"parent":9}`, `{"n":13}`, `{"n":5}`, `{"n":1}`))
		for range 2 { // a repeat reports them again
			s.deliver(d, append([]string{"0/1: 22P05", "0/2: 23514", "1/0: 23503", "1/1: unlucky"}, duplicate...)...)
		}
		expect(t, db, "SELECT n FROM t ORDER BY n; DROP TABLE t, parents", "1", "5")
	}
}

// A key's changes lie in several COPY statements, and some of those are rejected.
func pgChunks(t *testing.T, db postgres) {
	db.Must("CREATE TABLE t (k int PRIMARY KEY, n int CHECK (n NOT IN (7, 8999)), pad text)")
	s := db.sink("k: int64, n: int64, pad: string", "", "key: k", "")
	var objects []string
	for n := range 9000 {
		objects = append(objects, fmt.Sprintf(`{"k":%d,"n":%d,"pad":"%s"}`, n%3, n, strings.Repeat("x", 1000)))
	}
	s.deliver(sinktest.Delivery(s.rows(objects...)), "0/8999: 23514")
	expect(t, db, "SELECT k, n FROM t ORDER BY k", "0|8997", "1|8998", "2|8996")
}

func pgFixes(t *testing.T, db postgres) {
	db.Must(`CREATE ROLE "wri""ter" LOGIN; REVOKE TEMPORARY ON DATABASE postgres FROM PUBLIC;
		CREATE UNLOGGED TABLE t (k int, v boolean, other int NOT NULL); CREATE UNIQUE INDEX ON t (k) WHERE v IS NULL; ALTER TABLE t ENABLE ROW LEVEL SECURITY`)
	url := strings.Replace(db.URL(), "postgres@", "wri%22ter@", 1)
	s := newSubject(t, "postgres", "k: int64, v: decimal(2), w: string", "table: k", fmt.Sprintf("postgres: {url: %q, table: t}", url))
	s.refuses("has no column")
	s.repair(db, "GRANT USAGE", "GRANT TEMPORARY", "GRANT SELECT, INSERT, UPDATE, DELETE", "SET LOGGED", "BYPASSRLS", `ADD COLUMN "w" text`,
		"TYPE numeric(18,2)", "DROP NOT NULL", "CREATE UNIQUE INDEX", "millrace_deliveries")
	s.send(`{"k":1,"v":2,"w":"3"}`, `-{"k":2,"v":2,"w":"3"}`)
	expect(t, db, "SELECT * FROM t", "1|2.00||3")
}

func pgRefusals(t *testing.T, db postgres) {
	s := db.sink("n: int64", "", "", "")
	s.refuses(`CREATE TABLE IF NOT EXISTS "public"."t" ("n" bigint); GRANT INSERT ON "public"."t" TO "postgres";`)
	if err := db.sink("n: int64", "", "", "create: true").plan.Check(t.Context(), connectors.Env{}); err != nil {
		t.Error(err)
	}
	expect(t, db, "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'; CREATE VIEW t AS SELECT 1 AS n", "0")
	s.refuses("is a view")
	db.Must("DROP VIEW t; CREATE TABLE t (n int GENERATED ALWAYS AS (1) STORED)")
	s.refuses("is generated")
}

func pgAltered(t *testing.T, db postgres) {
	s := db.sink("d: decimal(2)", "", "", "create: true")
	sink, d := s.open(), sinktest.Delivery(s.rows(`{"d":1.20}`), s.rows(`{"d":1.26}`), s.rows(`{"d":2}`))
	if _, err := sinktest.Deliver(t, sink, part(d, 0, 1)); err != nil {
		t.Fatal(err)
	}
	db.Must("ALTER TABLE t ALTER d TYPE numeric(8,1)")
	if rejected, err := sinktest.Deliver(t, sink, part(d, 1, 2)); err != nil || len(rejected) != 1 {
		t.Errorf("rejected %q: %v", rejected, err)
	}
	db.Must("ALTER TABLE t RENAME d TO e")
	if _, err := sinktest.Deliver(t, sink, part(d, 2, 3)); !strings.Contains(fmt.Sprint(fixesOf(t, err)), "ADD COLUMN") {
		t.Errorf("got %v", err)
	}
}

// ownership answers Confirm with an error, or nil.
type ownership struct {
	connectors.Ownership
	err error
}

func (o ownership) Confirm(context.Context) error { return o.err }

func pgFrozen(t *testing.T, db postgres) {
	s, via := db.sink("n: int64", "", "", "create: true"), startProxy(t, "127.0.0.1:"+db.Port)
	frozen := newSubject(t, "postgres", s.schema, "", fmt.Sprintf(`postgres: {url: "postgres://postgres@%s/postgres?statement_timeout=60000", table: t, create: true}`, via.address)).open()
	d, woken := sinktest.Delivery(s.rows(`{"n":1}`)), make(chan error)
	via.holdAfter("RELEASE part\x00")
	go func() { woken <- frozen.Deliver(t.Context(), d, nil) }()
	const copying = "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'SAVEPOINT%COPY%' AND state = 'active' AND wait_event = 'ClientRead'"
	await(t, db, copying, "1")

	replaced := errors.New("replaced")
	if _, err := sinktest.Deliver(t, s.open(ownership{err: replaced}), d); !errors.Is(err, replaced) {
		t.Errorf("a worker that was replaced itself got %v", err)
	}
	expect(t, db, copying, "1")
	if _, err := sinktest.Deliver(t, s.open(ownership{}), d); !errors.Is(err, connectors.ErrTransient) {
		t.Errorf("the successor got %v", err)
	}
	await(t, db, copying, "0")
	s.deliver(d)
	via.release()
	if err := <-woken; !errors.Is(err, connectors.ErrTransient) {
		t.Errorf("the frozen worker got %v", err)
	}
	if err := frozen.Deliver(t.Context(), d, nil); err != nil {
		t.Error(err)
	}
	expect(t, db, "SELECT n FROM t", "1")
}

// A column's default shows the settings within the transaction, and pg_stat_activity those after it.
func pgSession(t *testing.T, db postgres) {
	db.Must("CREATE TABLE t (n int PRIMARY KEY, durable text DEFAULT current_setting('synchronous_commit'), pid int DEFAULT pg_backend_pid())")
	s := db.sink("n: int64", "", "key: n", "")
	if _, err := sinktest.Deliver(t, s.open(), sinktest.Delivery(s.rows(`{"n":1}`))); err != nil {
		t.Fatal(err)
	}
	expect(t, db, `SELECT durable, application_name, state, (SELECT count(*) FROM pg_locks WHERE pid = t.pid), (SELECT count(*) FROM pg_class WHERE relpersistence = 't')
		FROM t JOIN pg_stat_activity USING (pid)`, "on|millrace|idle|0|0")
}

func TestPostgresSurvives(t *testing.T) {
	t.Parallel()
	onPostgres(t, func(t *testing.T, db *rig.Postgres) {
		survive(t, system{
			address: "127.0.0.1:" + db.Port, midway: "RELEASE part\x00", restart: db.Restart,
			sink: func(address, table string) string {
				return fmt.Sprintf(`postgres: {url: "postgres://postgres@%s/postgres", table: %s, create: true, writers: 2, batch: {every: 100ms}}`, address, table)
			},
			tables: sqlTables{query: db.Query},
		})
	})
}
