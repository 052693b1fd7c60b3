//go:build unix

package sinks

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/testkit/sinktest"
)

const withWindow = " SETTINGS non_replicated_deduplication_window = 1000"

// clickhouse is the engine behind clickhouse.py. Its database is empty at the start of each test.
type clickhouse struct {
	*rig.Process
	t       *testing.T
	address string
}

func startClickHouse(t *testing.T) clickhouse {
	python, port, dir := install.Python(t), rig.FreePort(t), t.TempDir()
	db := clickhouse{rig.Start(t, "clickhouse", func() *exec.Cmd { return exec.Command(python, "clickhouse.py", port, dir) }), t, "127.0.0.1:" + port}
	rig.AwaitPort(t, db.address)
	return db
}

func (db clickhouse) query(sql string) (string, error) {
	resp, err := http.Post("http://"+db.address+"/?default_format=TabSeparatedRaw", "text/plain", strings.NewReader(sql))
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	out, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", sql, out)
	}
	return strings.ReplaceAll(string(out), "\t", "|"), err
}

func (db clickhouse) Must(sql string) string {
	db.t.Helper()
	out, err := db.query(sql)
	if err != nil {
		db.t.Fatal(err)
	}
	return out
}

// sink plans a sink to the table t.
func (db clickhouse) sink(schema, source, options string) subject {
	db.t.Helper()
	return newSubject(db.t, "clickhouse", schema, source, fmt.Sprintf(`clickhouse: {url: "http://%s", table: t, %s}`, db.address, options))
}

func TestClickHouse(t *testing.T) {
	t.Parallel()
	db := startClickHouse(t)
	for name, test := range map[string]func(*testing.T, clickhouse){
		"contract": chContract, "every type": chTypes, "hostile names": chNames, "existing types": chExistingTypes, "window": chWindow, "partitions": chPartitions,
		"views": chViews, "too many parts": chParts, "constraints": chConstraints, "versions": chVersions, "fixes": chFixes,
		"dropped repeat": chDroppedRepeat, "copies": chCopies,
		"corrected table": chCorrected, "keys": chKeys, "earlier results": chEarlierResults, "restored log": chRestored, "rebuild": chRebuild, "dropped table": chDropped, "no rows": chNoRows,
	} {
		t.Run(name, func(t *testing.T) {
			db := clickhouse{db.Process, t, db.address}
			db.Must("DROP DATABASE db SYNC; CREATE DATABASE db")
			test(t, db)
		})
	}
}

func chContract(_ *testing.T, db clickhouse) {
	db.Must("CREATE TABLE t (n Int64, CONSTRAINT c CHECK n % 37 <> 0) ENGINE = MergeTree ORDER BY n" + withWindow)
	db.sink("n: int64", "", "").conforms(db)
}

func chCopies(t *testing.T, db clickhouse) {
	spec, _ := connectors.Default.Sink("clickhouse")
	sinktest.Copies(t, sinktest.CopyTarget{Spec: spec, Renames: true,
		Sink: func(template, options string) string {
			return fmt.Sprintf(`clickhouse: {url: "http://%s", tables: %q, %s}`, db.address, template, options)
		},
		Read: func(database string) map[string][]string {
			tables := map[string][]string{}
			for table := range strings.FieldsSeq(db.Must("SHOW TABLES FROM " + database)) {
				tables[table] = strings.Fields(db.Must("SELECT * EXCEPT (_version, _deleted) FROM " + database + "." + table + " FINAL FORMAT JSONEachRow"))
			}
			return tables
		},
		Remove: func(database, table string) { db.Must("DROP TABLE " + database + "." + table) },
		BackUp: func(database, table string) func() {
			db.Must(fmt.Sprintf("CREATE TABLE backup AS %s.%s; INSERT INTO backup SELECT * FROM %[1]s.%[2]s", database, table))
			return func() { db.Must(fmt.Sprintf("EXCHANGE TABLES backup AND %s.%s; DROP TABLE backup", database, table)) }
		},
	})
}

func chNoRows(t *testing.T, db clickhouse) {
	createsWithoutRows(t, db, db.sink("n: int64", "table: n", "create: true"))
}

func chTypes(t *testing.T, db clickhouse) {
	db.sink(everyType, "", "create: true").send(fullRow, emptyRow)
	text := "unhex('" + hex.EncodeToString([]byte(hostileText)) + "')"
	expect(t, db, `SELECT ok, n, x, d, s = `+text+`, hex(b), at, j, user_name, tags = ['NULL', NULL, `+text+`], items, grid, day, toTypeName(day) FROM t ORDER BY n`,
		`true|-9223372036854775808|0.30000000000000004|-9999999999999999.99|1|005CFF|1938-01-02 03:04:05.000006|{"a":["\\"]}||1|[{"sku":"\""}]|[[1],[],[2,3]]|1938-01-02|Nullable(Date32)`,
		`\N|\N|\N|\N|\N|\N|\N|\N|\N|0|\N|[]|\N|Nullable(Date32)`)
}

func chNames(t *testing.T, db clickhouse) {
	s := newSubject(t, "clickhouse", "'k`), --': string|null, '%s {a:String}''\\': int64, select: int64", "table: {key: ['k`), --', select]}",
		"clickhouse: {url: 'http://"+db.address+"', table: '`a''; b`.`c\\`\\\\`'}")
	s.schema = "k: string|null, v: int64, select: int64"
	s.repair(db, "CREATE DATABASE", "CREATE TABLE")
	s.send(`{"v":1,"select":2}`, `{"k":"b","v":1,"select":2}`, `-{"k":"b","v":1,"select":2}`)
	expect(t, db, "SELECT `k\\`), --`, `%s {a:String}'\\\\`, `select` FROM `a'; b`.`c\\`\\\\` FINAL", `\N|1|2`)
}

// The server would turn 300 into 44, 1.26 into 1.2, null into 0 and 1938 into 1970.
func chExistingTypes(t *testing.T, db clickhouse) {
	db.Must(`CREATE TABLE t (n UInt8, d Nullable(Decimal(8, 1)), at Nullable(DateTime('UTC')), day Nullable(Date), ns Nullable(DateTime64(9, 'UTC')), wide Nullable(Decimal(60, 20)),
		u Nullable(UUID), e Nullable(Enum8('a\'b' = -1, 'c, d' = 2)), low LowCardinality(Nullable(String)), lows Array(LowCardinality(String)), f Nullable(Float32), other Int8 DEFAULT 7)
		ENGINE = MergeTree ORDER BY n` + withWindow)
	s := db.sink("n: int64|null, d: decimal(2)|null, at: timestamp|null, day: timestamp|null, ns: timestamp(us)|null, wide: decimal(2)|null, "+
		"u: string|null, e: string|null, low: string|null, lows: [string], f: float64|null", "", "zone: Europe/Berlin")
	s.deliver(sinktest.Delivery(s.rows(
		`{"n":300,"lows":[]}`, `{"n":1,"d":1.26,"lows":[]}`, `{"lows":[]}`, `{"n":1,"at":"1938-01-01T00:00:00Z","lows":["x"]}`, `{"n":1}`, `{"n":0,"lows":[]}`,
		`{"n":255,"d":-1.20,"at":"2106-02-07T06:28:15Z","day":"2026-06-30T22:00:00Z","ns":"1938-01-02T03:04:05.000006Z","wide":-9999999999999999.99,`+
			`"u":"123e4567-e89b-12d3-a456-426614174000","e":"a'b","low":"x","lows":["y","y"],"f":0.1}`)),
		"0/0: out of range", "0/1: rounded", "0/2: is null", "0/3: out of range", "0/4: list is null")
	expect(t, db, "SELECT * FROM t ORDER BY n", `0|\N|\N|\N|\N|\N|\N|\N|\N|[]|\N|7`,
		`255|-1.2|2106-02-07 06:28:15|2026-07-01|1938-01-02 03:04:05.000006000|-9999999999999999.99|123e4567-e89b-12d3-a456-426614174000|a'b|x|['y','y']|0.1|7`)
}

func chWindow(t *testing.T, db clickhouse) {
	db.Must("CREATE TABLE t (n Int64) ENGINE = MergeTree ORDER BY n")
	s := db.sink("n: int64", "", "")
	s.refuses("no deduplication window")
	d := sinktest.Delivery(s.rows(`{"n":1}`), s.rows(`{"n":1}`))
	for range 2 {
		db.sink("n: int64", "", "guarantee: at_least_once").deliver(part(d, 0, 1))
	}
	expect(t, db, "SELECT count() FROM t; TRUNCATE TABLE t", "2")

	s.repair(db, "MODIFY SETTING non_replicated_deduplication_window")
	for range 2 { // equal rows are kept, and repeats dropped
		s.deliver(part(d, 0, 1))
		s.deliver(part(d, 1, 2))
	}
	expect(t, db, "SELECT count() FROM t", "2")

	db.Must("DROP TABLE t; CREATE TABLE t (n Int64) ENGINE = Memory")
	s.refuses("guarantee: at_least_once")
}

func chPartitions(t *testing.T, db clickhouse) {
	db.Must("CREATE TABLE t (n Int64) ENGINE = MergeTree PARTITION BY n ORDER BY n" + withWindow)
	s := db.sink("n: int64", "", "")
	var objects []string
	for n := range 101 {
		objects = append(objects, fmt.Sprintf(`{"n":%d}`, n))
	}
	d := sinktest.Delivery(s.rows(objects...))
	if _, err := sinktest.Deliver(t, s.open(), d); !strings.Contains(fmt.Sprint(fixesOf(t, err)), "max_partitions_per_insert_block=1000") {
		t.Fatalf("got %v", err)
	}
	s = newSubject(t, "clickhouse", s.schema, "", fmt.Sprintf(`clickhouse: {url: "http://%s/?max_partitions_per_insert_block=1000", table: t}`, db.address))
	s.deliver(d)
	db.Must("ALTER TABLE t DROP PARTITION 50") // which leaves what a partial insert would
	s.deliver(d)
	expect(t, db, "SELECT count(), uniqExact(n) FROM t", "101|101")
}

func chViews(t *testing.T, db clickhouse) {
	db.Must(`CREATE TABLE t (n Int64) ENGINE = MergeTree ORDER BY n` + withWindow + `;
		CREATE TABLE copy (n Int64) ENGINE = MergeTree ORDER BY n; CREATE MATERIALIZED VIEW first TO copy AS SELECT n FROM t;
		CREATE MATERIALIZED VIEW second ENGINE = SummingMergeTree ORDER BY k AS SELECT 1 AS k, sum(n) AS total FROM copy`)
	s := db.sink("n: int64", "", "")
	s.refuses("the target of the view db.second")
	s.repair(db, "`copy` MODIFY SETTING", ".inner")
	d := sinktest.Delivery(s.rows(`{"n":5}`), s.rows(`{"n":5}`))
	for range 2 {
		s.deliver(part(d, 0, 1))
		s.deliver(part(d, 1, 2))
	}
	expect(t, db, "SELECT (SELECT sum(n) FROM t), (SELECT sum(n) FROM copy), sum(total) FROM second", "10|10|10")
}

func chParts(t *testing.T, db clickhouse) {
	db.Must("CREATE TABLE t (n Int64) ENGINE = MergeTree ORDER BY n" + withWindow + ", parts_to_throw_insert = 1")
	s := db.sink("n: int64", "", "")
	s.send(`{"n":1}`)
	d := sinktest.Delivery(s.rows(`{"n":2}`))
	if _, err := sinktest.Deliver(t, s.open(), d); !errors.Is(err, connectors.ErrTransient) {
		t.Fatalf("got %v", err)
	}
	db.Must("ALTER TABLE t RESET SETTING parts_to_throw_insert")
	s.deliver(d)
	expect(t, db, "SELECT n FROM t ORDER BY n", "1", "2")
}

func chConstraints(t *testing.T, db clickhouse) {
	db.Must("CREATE TABLE t (n Int8, CONSTRAINT positive CHECK n > 0) ENGINE = MergeTree ORDER BY n" + withWindow)
	s := db.sink("n: int64", "", "")
	d := sinktest.Delivery(s.rows(`{"n":300}`, `{"n":1}`, `{"n":-2}`), s.rows(`{"n":-3}`, `{"n":4}`))
	for range 2 {
		s.deliver(d, "0/0: out of range", "0/2: n = -2", "1/0: n = -3")
	}
	expect(t, db, "SELECT n FROM t ORDER BY n", "1", "4")
}

func chVersions(t *testing.T, db clickhouse) {
	s := db.sink("k: string, v: int64|null", "table: k", "")
	db.Must("CREATE TABLE t (k String, v Int64, _version UInt128, _deleted UInt8) ENGINE = ReplacingMergeTree(_version, _deleted) ORDER BY k")
	d := sinktest.Delivery(s.rows(`{"k":"a","v":1}`, `{"k":"b","v":1}`, `{"k":"c","v":1}`), s.rows(`-{"k":"a","v":1}`, `{"k":"a","v":2}`, `-{"k":"b"}`))
	s.deliver(part(d, 0, 1))
	s.deliver(part(d, 1, 2))
	db.Must("OPTIMIZE TABLE t FINAL")
	s.deliver(part(d, 0, 1)) // by a replaced worker, and without a window
	expect(t, db, "SELECT k, v FROM t FINAL ORDER BY k", "a|2", "c|1")
	s.send(`{"k":"a","v":3}`) // after a fresh start
	expect(t, db, "SELECT k, v FROM t FINAL ORDER BY k", "a|3", "c|1")
}

func chFixes(t *testing.T, db clickhouse) {
	db.Must("CREATE TABLE t (k Int64, v Date, m Int64 MATERIALIZED k) ENGINE = MergeTree ORDER BY k" + withWindow)
	db.sink("m: int64", "", "").refuses("is computed")
	s := db.sink("k: int64, v: string, w: [int64]", "", "")
	s.refuses("has no column `w`") // which the server would skip
	s.repair(db, "MODIFY COLUMN `v` String", "ADD COLUMN `w` Array(Int64)")
	s.send(`{"k":1,"v":"a","w":[2]}`)
	expect(t, db, "SELECT * FROM t", "1|a|[2]")

	for engine, want := range map[string]string{
		"MergeTree ORDER BY k":                                             "must be a ReplacingMergeTree",
		"ReplacingMergeTree(_version) ORDER BY k":                          "must be a ReplacingMergeTree",
		"ReplacingMergeTree(_version, _deleted) ORDER BY (k, v)":           "ordered by (`k`)",
		"ReplacingMergeTree(_version, _deleted) PARTITION BY v ORDER BY k": "partitioned by `v`",
	} {
		db.Must("DROP TABLE t; CREATE TABLE t (k Int64, v Int64, _version UInt128, _deleted UInt8) ENGINE = " + engine)
		db.sink("k: int64, v: int64", "table: k", "").refuses(want)
	}
}

// A row was rejected, which stopped the run. After the table was corrected, its token made it drop the repeat with that row.
func chCorrected(t *testing.T, db clickhouse) {
	db.Must("CREATE TABLE t (id Int64, n Int8, CONSTRAINT positive CHECK n > 0) ENGINE = MergeTree ORDER BY id" + withWindow)
	s := db.sink("n: int64", "", "")
	d := strict(sinktest.Delivery(s.rows(`{"n":1}`, `{"n":300}`, `{"n":-2}`)))
	s.deliver(d, "0/1: out of range")
	db.Must("ALTER TABLE t MODIFY COLUMN n Int64")
	s.deliver(d, "0/2: n = -2")
	db.Must("ALTER TABLE t DROP CONSTRAINT positive")
	s.deliver(d)
	s.deliver(d)
	expect(t, db, "SELECT n FROM t ORDER BY n", "-2", "1", "300")
}

// lossKinds collects what a sink reports with Env.Lose.
type lossKinds []string

func (l *lossKinds) Lose(kind string, _ int64, _ string) { *l = append(*l, kind) }

// A run ended before its error row was committed. After the table was corrected, it dropped the repeat with that row, and nothing said so.
func chDroppedRepeat(t *testing.T, db clickhouse) {
	db.Must("CREATE TABLE t (id Int64, n Int8) ENGINE = MergeTree ORDER BY id" + withWindow)
	s := db.sink("n: int64", "", "")
	run := func(d connectors.Delivery, rejected, losses int) {
		t.Helper()
		var lost lossKinds
		if got, err := sinktest.Deliver(t, s.open(&lost), d); err != nil || len(got) != rejected || len(lost) != losses {
			t.Fatalf("got %v, the rejections %q and the losses %q; want %d and %d", err, got, lost, rejected, losses)
		}
	}
	sent, unsent := sinktest.Delivery(s.rows(`{"n":1}`, `{"n":300}`)), sinktest.Delivery(s.rows(`{"n":400}`))
	sent.Opened, unsent.Opened = time.Now(), time.Now()
	run(sent, 1, 0)
	db.Must("ALTER TABLE t MODIFY COLUMN n Int64")
	run(sent, 0, 1)
	run(unsent, 0, 0)
	unsent.Opened = time.Now().Add(time.Hour) // long after the table was altered
	run(unsent, 0, 0)
	expect(t, db, "SELECT n FROM t ORDER BY n", "1", "400")
}

func chKeys(t *testing.T, db clickhouse) {
	for _, c := range []struct{ declared, column, value, want string }{
		{"string", "String", hostileJSON, hostileText}, {"string", "LowCardinality(String)", `""`, ""}, {"string|null", "Nullable(String)", "null", "(null)"},
		{"string", "UUID", `"123e4567-e89b-12d3-a456-426614174000"`, "123e4567-e89b-12d3-a456-426614174000"}, {"string", "Enum8('a' = 5)", `"a"`, "a"},
		{"bytes", "FixedString(2)", `"/wA="`, "/wA="}, {"bool", "Bool", "true", "true"}, {"bool", "UInt8", "false", "false"},
		{"int64", "Int64", "-9223372036854775808", "-9223372036854775808"}, {"decimal(2)", "Decimal(38, 9)", "-1.25", "-1.25"}, {"float64", "Float32", "0.1", "0.1"},
		{"timestamp(us)", "DateTime64(9, 'Asia/Tokyo')", `"1938-01-02T03:04:05.000006Z"`, "1938-01-02T03:04:05.000006Z"},
		{"timestamp", "DateTime", `"2026-10-25T01:00:00Z"`, "2026-10-25T01:00:00Z"}, {"timestamp", "Date32", `"1969-06-30T23:00:00Z"`, "1969-06-30T23:00:00Z"},
		{"date", "Date", `"2149-06-06"`, "2149-06-06"}, {"date", "Date32", `"1900-01-01"`, "1900-01-01"}, {"date", "DateTime64(6, 'UTC')", `"1969-07-01"`, "1969-07-01"},
		{"date", "Date32", `"9999-12-31"`, "9999-12-31"}, {"timestamp(us)", "DateTime64(6, 'UTC')", `"9999-12-31T23:59:59.999999Z"`, "9999-12-31T23:59:59.999999Z"},
	} {
		s := db.sink("id: int64, k: "+c.declared, "table: {key: [k, id]}", "zone: Europe/Berlin")
		db.Must("DROP TABLE IF EXISTS t; CREATE TABLE t (id Int64, k " + c.column + ", _version UInt128, _deleted UInt8) " +
			"ENGINE = ReplacingMergeTree(_version, _deleted) ORDER BY (id, k) SETTINGS allow_nullable_key = 1")
		s.send(`{"id":1,"k":`+c.value+`}`, `{"id":2,"k":`+c.value+`}`)
		s.send(`-{"id":2,"k":` + c.value + `}`)
		if got := s.keys(); len(got) != 1 || got[0] != c.want+"|1" {
			t.Errorf("%s: got %q, want %q", c.column, got, c.want)
		}
	}
	if warning := db.sink("id: int64|null, k: timestamp", "table: {key: [k, id]}", "").warnings(); !strings.Contains(warning, "`id` can be null") {
		t.Errorf("the warning is %q", warning)
	}
}

// A fresh start appended all rows a second time.
func chEarlierResults(t *testing.T, db clickhouse) {
	g := newGrowing(t, fmt.Sprintf(`events: {from: rows, clickhouse: {url: "http://%s", table: t, create: true}}`, db.address))
	const sums = "SELECT count(), sum(n) FROM t"
	g.command("run", true)
	g.refusesFreshStart("events", "truncate the table")
	db.Must("TRUNCATE TABLE t")
	g.command("run", true)
	expect(t, db, sums, "3|6")
	g.refusesFreshStart("events", "count twice")
	g.command("run --drop-state events", true)
	expect(t, db, sums, "6|12")
}

func chRestored(t *testing.T, db clickhouse) {
	s, box := db.sink(emails, "table: id", "create: true"), connectortest.NewOutbox()
	backup := box.Backup()
	s.deliver(box.Next(s.rows(changes("1a")...), s.rows(changes("1b")...)))
	d := backup.Next(s.rows(changes("1c")...))
	d.Opened = d.Opened.Add(time.Second)
	s.deliver(d)
	expect(t, db, "SELECT email FROM t FINAL", "c")
}

// Adding a column to a copied table was refused, and with --drop-state a row that was deleted meanwhile stayed.
func chRebuild(t *testing.T, db clickhouse) {
	input, data := rig.WriteFile(t, "in.csv", "id,a,b\n1,1,1\n2,2,2\n"), t.TempDir()
	run := func(filter, more string, flags ...string) {
		pipeline := fmt.Sprintf(`pipeline: p
sources:
  rows: {file: %q, format: csv, schema: {id: int64, a: int64, b: int64}}
operators:
  some: {from: rows, filter: %s}
  sums: {from: some, aggregate: {by: id, compute: {a: sum(a)%s}}}
sinks:
  out: {from: sums, clickhouse: {url: "http://%s", table: t, create: true}}
`, input, filter, more, db.address)
		_, said, err := rig.Millrace(t, append([]string{"run", rig.WriteFile(t, "p.yaml", pipeline), "--data", data, "--listen", "none", "--admin-listen", "none"}, flags...)...)
		if err != nil {
			t.Fatalf("%v: %s", err, said)
		}
	}
	run("id > 0", "")
	db.Must("ALTER TABLE t ADD COLUMN b Nullable(Int64)")
	run("id > 1", ", b: sum(b)", "--rebuild-state", "sums")
	expect(t, db, "SELECT id, a, b FROM t FINAL", "2|2|2")
}

func TestClickHouseSurvives(t *testing.T) {
	t.Parallel()
	db := startClickHouse(t)
	survive(t, system{
		address: db.address, midway: "INSERT+INTO+%60events",
		restart: func() {
			_ = db.Stop(syscall.SIGTERM) // a kill within an insert can lose it, as the guide explains
			db.Start()
		},
		sink: func(address, table string) string {
			return fmt.Sprintf(`clickhouse: {url: "http://%s", table: %s, create: true, batch: {every: 300ms}}`, address, table)
		},
		tables: sqlTables{query: db.query, final: " FINAL"},
	})
}
