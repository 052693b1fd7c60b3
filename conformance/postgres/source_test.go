//go:build unix

package postgres

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/connectors"
)

const (
	createPlain = "create table t (id int primary key, n int)"
	plainStream = "schema: {id: int64, n: int64}"
	plainTable  = plainStream + ", table: {key: id}"
)

// TestSource shares a server among the tests that need none of their own. Its defaults are ones that the source must override.
func TestSource(t *testing.T) {
	tests := map[string]func(*testing.T, *database){
		"table": followsATable, "streams": followsStreams, "types": readsTypes, "bad values": reportsBadValues, "odd names": quotesNames,
		"large transaction": resumesWithinATransaction, "toast": keepsLargeValues, "partitions": readsPartitions, "generated": readsGeneratedColumns,
		"new column": followsNewColumns, "other databases": releasesTheLog, "backpressure": survivesBackpressure,
		"successor": evictsAFrozenWorker, "stranger": leavesAnotherReaderAlone, "temporary": leavesNothingBehind, "cleanup": cleansUp,
		"describe": describes, "rights": needsFewRights, "truncate in snapshot": truncatesDuringASnapshot,
		"temporary snapshot": resumesATemporarySnapshot, "rewrite": retriesAfterARewrite,
		"new partition": followsANewPartition, "unique index": readsByAUniqueIndex, "no key": resumesWithoutAKey, "no key, changed": noticesChangesWithoutAKey,
		"SQL_ASCII": readsSQLASCII, "padding": keepsPadding, "proxy": readsThroughAProxy,
	}
	for _, group := range []map[string]func(*testing.T, *database){snapshotTests(), gapTests(), faultTests(), changefeedTests, migrationTests()} {
		maps.Copy(tests, group)
	}
	onEachVersion(t, func(t *testing.T, db *database) {
		var running sync.WaitGroup
		slots := make(chan struct{}, 8) // more than -parallel allows: the tests mostly wait
		for name, test := range tests {
			slots <- struct{}{}
			running.Go(func() {
				t.Run(name, func(t *testing.T) { test(t, db.another(t)) })
				<-slots
			})
		}
		running.Wait()
	}, "--max_replication_slots=150", "--max_wal_senders=100", "--max_connections=300",
		"--timezone=Asia/Kolkata", "--datestyle=German", "--bytea_output=escape", "--extra_float_digits=-5", "--intervalstyle=sql_standard")
}

func followsATable(t *testing.T, db *database) {
	db.must(createPlain, "insert into t values (2, 20), (1, 10)", "create table child () inherits (t); insert into child values (7, 7)")
	p := db.tap("only: true", plainTable)
	p.expect("snapshot 1|10", "snapshot 2|20")
	db.must("insert into t values (3, 30)", "update t set n = 11 where id = 1", "update t set id = 4 where id = 2", "delete from t where id = 3",
		"begin; insert into t values (9, 9); rollback", "insert into child values (8, 8)", "insert into t values (5, 50); truncate t; insert into t values (6, 60)")
	p.expect("insert 3|30", "update 1|11", "delete 2|(null)", "insert 4|20", "delete 3|(null)", "insert 5|50", "truncate", "insert 6|60")
	p.until(func() bool { return p.Last.AtEnd })
	p.expect()
}

func followsStreams(t *testing.T, db *database) {
	db.must("create table t (id int, n int); insert into t values (1, 10)")
	inserts := db.tap("snapshot: false", plainStream)
	inserts.expect()
	db.must("insert into t values (2, 20)", "update t set n = n + 1", "alter table t replica identity full") // the update needs no replica identity
	all := db.tap("snapshot: false, changes: all, slot: all_"+db.name, plainStream)
	all.expect()
	db.must("update t set n = 22 where id = 2", "delete from t where id = 1", "truncate t", "insert into t values (3, 30)")
	inserts.expect("insert 2|20", "insert 3|30")
	all.catchUp()
	sameRows(t, all.Events, []string{"update 2|22", "delete 1|11", "insert 3|30", "error {}: the table was truncated, and the server does not send the rows that it had"})
}

// readsTypes: the snapshot and the stream give the same values, whatever the server's settings.
func readsTypes(t *testing.T, db *database) {
	columns := []struct{ sql, value, declared, want string }{
		{"bool", "true", "bool", "true"},
		{"bigint", "-9223372036854775808", "int64", "-9223372036854775808"},
		{"float8", "0.1::float8 + 0.2", "float64", "0.30000000000000004"},
		{"real", "'-Infinity'", "float64", "-Inf"},
		{"numeric(38,9)", "123456789012345.5", "decimal(2)", "123456789012345.5"},
		{"positive", "7", "int64", "7"},
		{"numeric", "1e30", "string", "1" + strings.Repeat("0", 30)},
		{"text", `E'a\t\\é'`, "string", "a\t\\é"},
		{"text", "''", "string", ""},
		{"char(8)", "' paid'", "string", " paid"},
		{"char(3)[]", "array['a', '']", "[string]", `["a",""]`},
		{"text", "null", "string|null", "(null)"},
		{"mood", "'glad'", "string", "glad"},
		{"interval", "'1 day 2 hours'", "string", "1 day 02:00:00"},
		{"bytea", `'\x00ff'`, "bytes", "AP8="},
		{"timestamptz", "'1883-01-02 03:04:05.678901+01'", "timestamp", "1883-01-02T02:04:05.678901Z"},
		{"timestamp", "'2026-07-01 12:00'", "timestamp", "2026-07-01T10:00:00Z"},
		{"date", "'2026-01-02'", "timestamp", "2026-01-01T23:00:00Z"},
		{"date", "'2026-01-02'", "date", "2026-01-02"},
		{"date[]", "'{0001-01-01,9999-12-31}'", "[date]", `["0001-01-01","9999-12-31"]`},
		{"json", `' {"a": [1]} '`, "json", `{"a": [1]}`},
		{"text[]", `array['a,b', null, 'NULL', '"\', '']`, "[string|null]", `["a,b",null,"NULL","\"\\",""]`},
		{"positive[]", "'{}'", "[int64]", "[]"},
		{"bytea[]", `array['\x00ff'::bytea]`, "[bytes]", `["AP8="]`},
		{"jsonb", `'[{"sku": "a", "qty": 2}]'`, "[{sku: string, qty: int64}]", `[{"qty":2,"sku":"a"}]`},
	}
	create, values, schema, want := "id int primary key, a_b int", "5", "a: {b: int64}", "5"
	for i, c := range columns {
		create, values = create+fmt.Sprintf(", c%d %s", i, c.sql), values+", "+c.value
		schema, want = schema+fmt.Sprintf(", c%d: %s", i, c.declared), want+"|"+c.want
	}
	db.must("create domain positive as int check (value > 0); create type mood as enum ('glad'); create table t ("+create+")", "insert into t values (1, "+values+")")
	p := db.tap("zone: Europe/Berlin", "schema: {"+schema+"}")
	p.expect("snapshot " + want)
	db.must("insert into t values (2, " + values + ")")
	p.expect("insert " + want)
}

func reportsBadValues(t *testing.T, db *database) {
	db.must("create table t (id serial primary key, d numeric default 1, at timestamptz default 'epoch', l int[] default '{}')")
	p := db.tap("", "schema: {d: decimal(2), at: timestamp, l: [int64]}")
	p.expect()
	for _, c := range [][3]string{
		{"d", "NaN", "not a number"}, {"d", "1.005", "more decimal places"}, {"d", "10000000000000000", "not a value of decimal(2)"},
		{"at", "infinity", "years 1 to 9999"}, {"at", "0044-03-15 00:00:00+00 BC", "years 1 to 9999"}, {"at", "10000-01-01 00:00:00+00", "years 1 to 9999"},
		{"l", "{{1},{2}}", "one dimension"}, {"l", "[0:0]={1}", "starts at 1"}, {"l", "{1,NULL}", "int64|null"},
	} {
		db.must(fmt.Sprintf("insert into t (%s) values ('%s'), (default)", c[0], c[1]))
		p.Events = nil
		p.until(func() bool { return len(p.Events) == 2 })
		if got := p.Events[1]; p.Events[0] != "insert 1|1970-01-01T00:00:00Z|[]" || !strings.Contains(got, fmt.Sprintf("%q:%q", c[0], c[1])) || !strings.Contains(got, c[2]) {
			t.Errorf("%s gives %q", c[1], p.Events)
		}
	}
}

func quotesNames(t *testing.T, db *database) {
	const table = `"a b"."x""; drop table y; --"`
	db.must(`create schema "a b"; create table `+table+` ("it's ""k""" text primary key); insert into `+table+` values ('a')`, `create publication "P'""" for all tables`)
	p := db.tap(`table: '`+table+`', publication: "P'\""`, `schema: {"it's \"k\"": string}`)
	p.expect("snapshot a")
	db.must("create table y (id int); insert into y values (1); truncate y; insert into " + table + " values ('b')")
	p.expect("insert b")
}

// resumesWithinATransaction: rows that are copied share their LSNs, so only a count can be their position.
func resumesWithinATransaction(t *testing.T, db *database) {
	const rows = 20_000
	db.must(createPlain)
	p := db.tap("", plainStream)
	p.expect()
	db.must(fmt.Sprintf("copy t (id, n) from program 'seq %d | sed s/$/,0/' csv", rows))
	for range 3 {
		had := len(p.Events)
		if p.until(func() bool { return len(p.Events) > had }); !p.Last.Partial || p.Last.AtEnd {
			t.Fatalf("after %d rows: Partial %v, AtEnd %v", len(p.Events), p.Last.Partial, p.Last.AtEnd)
		}
		p.interrupt()
	}
	p.expect(db.must("select format('insert %s|0', id) from t order by id")...)
	if p.Last.Partial {
		t.Error("the transaction's end is Partial")
	}
}

func keepsLargeValues(t *testing.T, db *database) {
	large := strings.Repeat("x", 9000)
	db.must("create table t (id int primary key, n int, body text); alter table t alter body set storage external", "insert into t values (1, 0, '"+large+"')")
	const keys = "schema: {id: int64, n: int64, body: string}, table: {key: id}"
	waived := db.tap("toast: error", keys)
	waived.expect("snapshot 1|0|" + large)
	db.must("update t set n = 1")
	waived.expect("update 1|1|(unchanged)")
	db.must("alter table t replica identity full")
	waived.edit("", keys)
	db.must("update t set n = 2", "update t set id = 2")
	waived.expect("update 1|2|"+large, "delete 1|(null)|(null)", "insert 2|2|"+large)

	// The identity was changed and changed back while nobody watched.
	stream := db.tap("changes: all, snapshot: false, slot: all_"+db.name, "schema: {id: int64, body: string}")
	stream.expect()
	db.must("alter table t replica identity default; update t set n = 3; delete from t; alter table t replica identity full")
	stream.expect(`error {"id":"2"}: column body: the server did not send the value, which is large and has not changed; set REPLICA IDENTITY FULL for the table`,
		`error {"id":"2"}: column body: the server did not log the deleted value; for later deletes, set REPLICA IDENTITY FULL for the table and each of its partitions`)
}

func readsPartitions(t *testing.T, db *database) {
	db.must(`create table t (id int primary key, n int) partition by range (id); create table low partition of t for values from (0) to (10);
		create table high (n int, id int primary key); alter table t attach partition high for values from (10) to (20); insert into t values (11, 1), (1, 1)`)
	p := db.tap("", plainTable)
	p.expect("snapshot 1|1", "snapshot 11|1")
	db.must("update t set id = 12 where id = 1", "update high set n = 2 where id = 11")
	p.expect("delete 1|(null)", "insert 12|1", "update 11|2")
	unreplayable := db.tap("snapshot: false, slot: unreplayable_"+db.name, plainTable)
	unreplayable.expect()
	db.must("truncate high")
	unreplayable.until(unreplayable.Says("the partition public.high was dropped, detached, truncated"))
	p.until(func() bool { return p.Events != nil })
	p.expect("truncate") // of that partition's rows, which it reads again
	db.must("truncate t")
	unreplayable.expect("truncate")
}

// followsANewPartition: a partition without REPLICA IDENTITY FULL stopped the run, and after the remedy its deletes had null for their values.
func followsANewPartition(t *testing.T, db *database) {
	db.must(`create table t (id int primary key, n int, m int) partition by range (id); create table low partition of t for values from (0) to (10);
		alter table t replica identity full; alter table low replica identity full; insert into t values (1, null, 1), (2, null, null), (3, null, null)`)
	p := db.tap("changes: all, snapshot: false", "schema: {id: int64, n: int64|null}")
	lacking := func(id string) string {
		return `error {"id":"` + id + `"}: column n: the server did not log the deleted value; for later deletes, set REPLICA IDENTITY FULL for the table and each of its partitions`
	}
	p.expect()
	db.must("create table high (m int, n int, id int not null); alter table t attach partition high for values from (10) to (20)")
	p.until(p.Says("run: ALTER TABLE public.high REPLICA IDENTITY FULL;"))
	db.must("insert into t values (11, 50), (12, 50), (13, 50)", "delete from t where id = 1", "delete from t where id = 11")
	p.catchUp()
	sameRows(t, p.Events, []string{"insert 11|50", "insert 12|50", "insert 13|50", "delete 1|(null)", lacking("11")})
	if err := p.check(); err != nil {
		t.Error(err)
	}

	p.interrupt()
	p.Events = nil
	db.must("delete from t where id = 12", "alter table high replica identity full")
	p.expect(lacking("12"))
	db.must("delete from t where id = 2", "delete from t where id = 13")
	p.until(func() bool { return len(p.Events) == 2 })
	sameRows(t, p.Events, []string{"delete 2|(null)", "delete 13|50"})
}

// readsSQLASCII: one byte that is not UTF-8 stopped the source, although an errors sink would have taken its row.
func readsSQLASCII(t *testing.T, db *database) {
	db.must("create database " + db.name + "_ascii encoding SQL_ASCII template template0")
	db.name += "_ascii"
	db.must(`create table t (id text primary key); insert into t values ('é'), (E'caf\xe9')`)
	p := db.tap("", "schema: {id: string}")
	const bad = `error {"id":"caf` + "\ufffd" + `"}: column id: "caf\xe9" is not UTF-8`
	p.expect("snapshot é", bad)
	db.must(`delete from t; insert into t values ('ü'), (E'caf\xe9')`)
	p.expect("insert ü", bad)
}

// keepsPadding: state can have keys with their spaces, which the changes must match.
func keepsPadding(t *testing.T, db *database) {
	db.must("create domain code as char(3); create table t (id code primary key)")
	p := db.tap("", "schema: {id: string}, table: {key: id}")
	p.expect()
	p.interrupt()
	p.Pos = append([]byte(`{"spaces":"unchecked",`), p.Pos[1:]...)
	const doubt = "keeps the trailing spaces of id"
	if v := p.verdict(); v.Broken || !strings.Contains(v.Reason, doubt) {
		t.Errorf("the verdict is %+v", v)
	}
	db.must("insert into t values ('a')")
	if p.expect("insert a  "); !p.Says(doubt)() || p.verdict().Reason != "" {
		t.Errorf("the source has reported %q, and its verdict is %+v", p.Reported(), p.verdict())
	}
	db.must("insert into t values ('b')")
	p.expect("insert b  ")
	p.interrupt()
	p.renew()
	db.must("insert into t values ('c')")
	p.expect("insert c")
}

// readsGeneratedColumns: on 18, updates fail if a publication omits a generated column of a table with REPLICA IDENTITY FULL.
func readsGeneratedColumns(t *testing.T, db *database) {
	db.must("create table t (id int primary key, n int, twice int generated always as (2 * n) stored); alter table t replica identity full; insert into t values (1, 1)")
	p := db.tap("", plainTable)
	p.expect("snapshot 1|1")
	db.must("update t set n = 2")
	p.expect("update 1|2")
	p.edit("", "schema: {id: int64, twice: int64}, table: {key: id}")
	if db.version < 18 {
		expectFault(t, p.check(), "does not send the generated column twice")
		return
	}
	db.must("update t set n = 3")
	p.expect("update 1|6")
	db.must("create table v (id int primary key, body text, n int generated always as (id) virtual)")
	other := db.tap("table: v, slot: v_"+db.name, "schema: {id: int64, body: string}, table: {key: id}")
	expectFault(t, other.check(), "first make the column n STORED")
	db.must("alter table v replica identity full")
	expectFault(t, other.check(), "publishing it would make its updates fail")
}

func followsNewColumns(t *testing.T, db *database) {
	db.must("create table t (unused int, id int primary key, name varchar(3))")
	p := db.tap("", "schema: {name: string, id: int64}")
	p.expect()
	db.must("insert into t values (0, 1, 'a')", "alter table t drop unused, alter name type text", "insert into t values (2, 'long')")
	p.expect("insert a|1", "insert long|2")
	p.edit("", "schema: {id: int64, n: int64}")
	db.must("insert into t values (3, 'c')", "alter table t add n int default 7", "insert into t values (4, 'd')")
	p.catchUp()
	sameRows(t, p.Events, []string{`error {"id":"3"}: column n: the change is older than the column`, "insert 4|7"})
}

// releasesTheLog: what other databases write reaches the source only as keepalives.
func releasesTheLog(t *testing.T, db *database) {
	db.must(createPlain)
	p := db.tap("", plainTable)
	p.expect()
	end := db.another(t).must("create table noise as select generate_series(1, 10000)", "select pg_current_wal_lsn()")[0]
	p.until(func() bool {
		return db.must("select confirmed_flush_lsn >= '" + end + "' from pg_replication_slots where slot_name = '" + db.slot() + "'")[0] == "t"
	})
	if p.backlog.Load() <= 0 {
		t.Error("no retained bytes were reported")
	}
	if db.version >= 17 {
		db.await("select failover from pg_replication_slots where slot_name = '" + db.slot() + "'")
	}
}

func survivesBackpressure(t *testing.T, db *database) {
	db.must("create table t (id int primary key, n int, pad text)", "alter database "+db.name+" set wal_sender_timeout = '5s'")
	p := db.tap("", plainStream)
	p.expect()
	db.must("insert into t select i, 0, repeat('x', 500) from generate_series(1, 40000) i", "select pg_sleep(7)")
	if p.until(func() bool { return len(p.Events) == 40000 }); p.Says("outage")() {
		t.Error(p.Reported())
	}
}

func evictsAFrozenWorker(t *testing.T, db *database) {
	db.must(createPlain)
	frozen, successor := db.tap("", plainTable), db.tap("", plainTable)
	frozen.expect()
	frozen.replaced.Store(true)
	successor.uid, successor.Pos = frozen.uid, frozen.Pos
	successor.expect()
	db.must("insert into t values (1, 1)")
	successor.until(func() bool { return len(successor.Events) == 1 })
	frozen.until(frozen.Says("replaced"))
	db.must("insert into t values (2, 2)")
	if successor.until(func() bool { return len(successor.Events) == 2 }); successor.Says("outage")() || frozen.Events != nil {
		t.Errorf("the successor reports %q, and the frozen worker has read %q", successor.Reported(), frozen.Events)
	}
}

func leavesAnotherReaderAlone(t *testing.T, db *database) {
	db.must(createPlain)
	first, second := db.tap("", plainTable), db.tap("", plainTable)
	first.expect()
	expectFault(t, second.readUntil(func() bool { return false }), "is reading the replication slot")
	first.interrupt()

	db.must("insert into t values (1, 1)")
	second.expect("snapshot 1|1")
	second.until(second.Says("taking over"))
	had := strings.Join(db.must("select pg_current_wal_lsn()"), "")
	db.must("insert into t values (2, 2)")
	second.until(func() bool {
		return db.must("select confirmed_flush_lsn > '" + had + "' from pg_replication_slots where slot_name = '" + db.slot() + "'")[0] == "t"
	})
	second.interrupt()
	first.expectGap("read by someone else")
}

const nothingLeft = "select not exists (select from pg_replication_slots where database = current_database()) and not exists (select from pg_publication)"

func leavesNothingBehind(t *testing.T, db *database) {
	db.must(createPlain, "insert into t values (1, 1)", "create publication millrace_temporary_"+connectors.NewUID().String()) // of a run that was killed
	p, other := db.tap("", plainTable, connectors.TemporaryLog{}), db.tap("", plainTable, connectors.TemporaryLog{})
	p.expect("snapshot 1|1")
	p.interrupt()
	other.expect("snapshot 1|1")
	db.must("insert into t values (2, 2)")
	p.expect("insert 2|2")
	p.expect()
	db.await("select bool_and(temporary) from pg_replication_slots where database = current_database()")
	p.stop()
	db.must("select pg_terminate_backend(active_pid) from pg_replication_slots where database = current_database()")
	other.expectGap("no longer exists")
	other.stop()
	db.await(nothingLeft)
}

func cleansUp(t *testing.T, db *database) {
	db.must(createPlain)
	p := db.tap("", plainTable)
	p.expect()
	_, err := p.Plan.Cleanup(t.Context(), p.Env)
	expectFault(t, err, "stop the pipeline first")
	p.stop()
	db.await("select not active from pg_replication_slots where database = current_database()")
	theirs := db.tap(db.withNames("slot: SLOT, publication: PUBLICATION"), plainTable)
	for _, c := range []struct {
		*tap
		want int
	}{{theirs, 0}, {p, 2}, {p, 0}} {
		if removed, err := c.Plan.Cleanup(t.Context(), c.Env); err != nil || len(removed) != c.want {
			t.Fatalf("removed %q, %v; want %d things", removed, err, c.want)
		}
	}
	db.await(nothingLeft)
}

func describes(t *testing.T, db *database) {
	db.must(`create table t (id bigint primary key, total numeric(8,2) not null, free numeric, at timestamptz, tags text[], doc jsonb, ok bool not null); create table "Log" (line text)`)
	spec, _ := connectors.Default.Source("postgres")
	describe := func(table string) (*connectors.Description, error) {
		return spec.Describer.Describe(t.Context(), connectors.Env{}, db.urlOf("postgres"), table)
	}
	if _, err := describe("missing"); err == nil || !strings.Contains(err.Error(), `public."Log", public.t`) {
		t.Errorf("a missing table gives %v", err)
	}
	db.must("create table wide (id int primary key, a numeric(38,10), b numeric(20,0), fits numeric(18,2)); create table heir () inherits (wide)")
	notes := []string{"more than 8 digits", "more than 18 digits", "public.heir"}
	if db.must("select current_setting('server_version_num')::int >= 180000")[0] == "t" {
		db.must("create table virtual (id int primary key, twice int generated always as (2 * id) virtual); alter table virtual replica identity full")
		if d, err := describe("virtual"); err != nil || !strings.Contains(fmt.Sprint(d.Notes), "does not run yet") {
			t.Errorf("got %+v, %v", d, err)
		}
		// NOT VALID leaves the old nulls, so the column is neither required nor a key.
		db.must("create table old (n int unique, m int not null); insert into old values (null, 1); alter table old replica identity full, add constraint c not null n not valid")
		if d, err := describe("old"); err != nil || d.Schema.String() != "{n: int64|null, m: int64}" || len(d.Key) > 0 {
			t.Errorf("got %+v, %v", d, err)
		}
		db.must("delete from old", "alter table old validate constraint c")
		if d, err := describe("old"); err != nil || d.Schema.String() != "{n: int64, m: int64}" {
			t.Errorf("got %+v, %v", d, err)
		}
	}
	if d, err := describe("wide"); err != nil || len(d.Notes) < len(notes) || !slices.EqualFunc(d.Notes[:len(notes)], notes, strings.Contains) {
		t.Errorf("got %+v, %v; want the notes %q", d, err, notes)
	}
	for table, want := range map[string]string{
		"wide":  "{id: int64, a: decimal(10)|null, b: decimal(0)|null, fits: decimal(2)|null}",
		"t":     "{id: int64, total: decimal(2), free: string|null, at: timestamp(us)|null, tags: [string|null], doc: json|null, ok: bool}",
		`"Log"`: "{line: string|null}",
	} {
		d, err := describe(table)
		if err != nil || d.Schema.String() != want || d.Options[0].Variable != "PG_URL" {
			t.Fatalf("%s: got %+v, %v", table, d, err)
		}
		options, keys := "", "schema: "+want
		for _, o := range d.Options[1:] {
			options += fmt.Sprintf("%s: %s, ", o.Name, o.Value)
		}
		if d.Key != nil {
			keys += ", table: {key: " + d.Key[0] + "}"
		}
		if err := db.tap(options, keys).check(); err != nil {
			t.Errorf("%s: what was described does not run: %v", table, err)
		}
	}
}
