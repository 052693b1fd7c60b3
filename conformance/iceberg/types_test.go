//go:build unix

package iceberg

import (
	"fmt"
	"strings"
)

// column has the values of the first rows, as SQL. The others are null.
type column struct{ name, ours, duckdb, values string }

type sample []column

const sampleRows = 6

// rows returns a query of the sample, with the column id.
func (s sample) rows() string {
	sql := "select id"
	for _, c := range s {
		sql += fmt.Sprintf(", ([%s]::%s[])[id + 1] as %q", c.values, c.duckdb, c.name)
	}
	return sql + fmt.Sprintf(" from range(%d) t(id)", sampleRows)
}

// pipeline returns the start of one whose source rows reads the sample.
func (s sample) pipeline() string {
	schema := "id: int64"
	for _, c := range s {
		schema += fmt.Sprintf(", %q: %s", c.name, c.ours)
	}
	return "pipeline: sample\nsources:\n  rows: {file: INPUT, format: parquet, schema: {" + schema + "}}\n"
}

// Bounds of such texts are shortened, and the second cannot be rounded up at its end.
var longText, highText = strings.Repeat("é", 300), "ü" + strings.Repeat("\U0010FFFF", 60)

var scalars = sample{
	{"ok", "bool|null", "bool", "true, false, true"},
	{"n", "int64|null", "long", "-9223372036854775808, -1, 0, 256, 9223372036854775807"},
	{"price", "decimal(2)|null", "decimal(18, 2)", "-9999999999999999.99, -1.29, 0, 1.28, 9999999999999999.99"},
	{"name", "string|null", "text", "'', 'a/b=c %2F+', '" + longText + "', 'null', '" + highText + "'"},
	{"raw", "bytes|null", "blob", `'', '\x00\xFF', 'a'`},
	{"stamp", "timestamp(us)|null", "timestamptz", "'1899-03-01 00:30:00', '1969-12-31 23:59:59.999999', '1970-01-01', '2024-02-29 23:30:00', '9999-12-31 23:59:59'"},
	{"due", "date|null", "date", "'0001-01-01', '1969-12-31', '1970-01-01', '2024-02-29', '9999-12-31'"},
	{"person", "{age: int64|null, home: {city: string|null}}", "struct(age long, home struct(city text))", "{age: 7, home: {city: 'Lima'}}, {age: 8, home: null}, {age: null, home: {city: 'Oslo'}}"},
	{"1 größe", "int64|null", "long", "1, 2"},
}

var filters = map[string][]string{
	"ok":         {"ok = false", "ok isnull"},
	"n":          {"n < -1", "n = 256"},
	"price":      {"price = '-1.29'", "price > '1.27'"},
	"name":       {"name = ''", "name = '" + longText + "'", "name = '" + highText + "'", "name isnull"},
	"stamp":      {"stamp = '2024-02-29T23:30:00+00:00'", "stamp < '1970-01-01T00:00:00+00:00'", "stamp > '2024-02-29T23:00:00+00:00'", "stamp isnull"},
	"due":        {"due < '1970-01-01'", "due = '2024-02-29'"},
	"person.age": {"person.age > 7"},
}

// before1970 is a filter whose row DuckDB misses in partitions by day or month, although Java computes the same partitions as we do.
const before1970 = "stamp = '1969-12-31T23:59:59.999999+00:00'"

// writeTwice appends and mirrors a sample in two runs, so that the mirror reads and rewrites its file.
func (l lake) writeTwice(s sample, namespace string, options ...string) *job {
	l.Helper()
	j := l.newJob(s.pipeline() + fmt.Sprintf("operators:\n  latest: {from: rows, table: {key: id}}\nsinks:\n  appended: %s\n  mirrored: %s\n",
		l.sink("rows", namespace+".appended", options...), l.sink("latest", namespace+".mirrored", options...)))
	for _, half := range []string{"id <> 4", "id = 4"} {
		j.add(s.rows() + " where " + half)
		j.succeeds("run")
	}
	return j
}

func writesEveryType(l lake) {
	all := append(sample{
		{"x", "float64|null", "double", "'-inf', 'nan', '-0.0', '0.1', 'inf'"},
		{"doc", "json|null", "text", `'{"a":[1]}', '7'`},
		{"tags", "[string|null]", "text[]", "['a', null, ''], []"},
		{"grid", "[[int64]]", "long[][]", "[[1], [], null, [2, 3]], []"},
		{"items", "[{sku: string, cost: decimal(2)|null, days: [date]}]", "struct(sku text, cost decimal(18, 2), days date[])[]",
			"[{sku: 'a', cost: -1.5, days: ['1969-12-31']}, {sku: 'b', cost: null, days: []}], []"},
		{"counts", `{"*": int64|null}`, "map(text, long)", "map {'a': 1, 'b': null}, map {}"},
		{"routes", `{"*": {stops: [string], km: float64}}`, "map(text, struct(stops text[], km double))", "map {'a': {stops: ['x', 'y'], km: 1.5}}"},
	}, scalars...)
	conditions := []string{"x = 0.1", "x < -1.0", "person.home.city = 'Oslo'", before1970}
	for _, some := range filters {
		conditions = append(conditions, some...)
	}
	l.writeTwice(all, "types.in a+b")
	for table, conditions := range map[string][]string{"types.in a+b.appended": conditions, "types.in a+b.mirrored": nil} {
		l.expectOf("duckdb java", table, all.rows(), conditions...)
		// PyIceberg copies a list or map of structs without its nulls.
		l.expectOf("pyiceberg", table, "select * replace (ifnull(items, []) as items, ifnull(routes, map {}) as routes) from ("+all.rows()+")", conditions...)
		l.must("audit", table)
	}
}

// writesTheTablesTypes writes to tables of PyIceberg's making, whose types the pipeline does not have.
func writesTheTablesTypes(l lake) {
	given := sample{
		{"small", "int64|null", "long", "-2147483648, -1, 2147483647"},
		{"single", "float64|null", "double", "'-1.5', 'nan', '0.25'"},
		{"short", "decimal(2)|null", "decimal(18, 2)", "-999999.99, -0.01, 1.28"},
		{"medium", "int64|null", "long", "-129, 9223372036854775807"},
		{"wide", "string|null", "text", "'-9999999999999999999999999999.9999999999', '0.5', '12345678901234567890'"},
		{"wall", "timestamp(us)|null", "timestamptz", "'1969-12-31 12:00:00', '2026-01-31 20:00:00.000001'"},
		{"day", "timestamp(us)|null", "timestamptz", "'1969-12-30 15:00:00'"},
		{"sizes", "[{n: int64|null}]", "struct(n long)[]", "[{n: -1}, {n: 2}], [], [null], [], [], []"},
		{"uid", "string|null", "text", "'f23e4567-e89b-12d3-a456-426614174000', '023e4567-e89b-12d3-a456-426614174000'"},
		{"code", "bytes|null", "blob", `'\x00\xFF', 'ab'`},
	}
	stored := `select * replace (small::int as small, single::float as single, short::decimal(9, 3) as short, medium::decimal(20, 1) as medium,
		wide::decimal(38, 10) as wide, timezone('Asia/Tokyo', wall) as wall, timezone('Asia/Tokyo', day)::date as day, sizes::struct(n int)[] as sizes,
		uid::uuid as uid) from (` + given.rows() + ")"
	for table, compression := range map[string]string{"theirs.appended": "zstd", "theirs.mirrored": "gzip"} {
		l.must("create", table, "select * exclude (uid, code) from ("+stored+")", `{"write.parquet.compression-codec": "`+compression+`"}`)
		l.py(table, "table.update_schema().add_column('uid', UUIDType()).add_column('code', FixedType(2)).commit()")
	}
	l.py("theirs.appended", "table.update_spec().add_identity('small').add_identity('short').add_identity('wide').add_identity('wall').add_field('wall', HourTransform()).commit()")
	j := l.writeTwice(given, "theirs", "zone: Asia/Tokyo")

	l.Log("a delivery whose only row does not fit")
	j.add("select * replace (9 as id, 3000000000 as small) from (" + given.rows() + ") limit 1")
	j.fails("run", "column small: the table's int cannot hold the value")
	j.yaml += "  rejected: {from: errors, stdout: {}}\n"
	j.succeeds("run", "3000000000")
	for _, table := range []string{"theirs.appended", "theirs.mirrored"} {
		l.expect(table, stored, "small < -1", "single = 0.25", "short = '-0.010'", "medium < '0.0'", "wide > '0.5000000000'", "wall = '1969-12-31T21:00:00'", "day = '1969-12-31'")
	}
}

func writesEveryPartitioning(l lake) {
	specs := [][]string{
		{"hour(stamp)"}, {"day(stamp)", "day(due)"}, {"month(stamp)", "month(due)"}, {"year(stamp)", "year(due)"},
		{"ok", "n", "price", "name", "stamp", "due"}, {"raw"}, {"person.age"}, {"1 größe"},
	}
	j := l.newJob(scalars.pipeline() + "sinks:\n")
	for i, by := range specs {
		j.yaml += fmt.Sprintf("  by%d: %s\n", i, l.sink("rows", fmt.Sprint("partitions.by", i), "zone: Asia/Tokyo", "partition_by: ["+strings.Join(by, ", ")+"]"))
	}
	j.add(scalars.rows())
	j.succeeds("run")
	for i, by := range specs {
		table := fmt.Sprint("partitions.by", i)
		if got := l.py(table, "len(table.spec().fields)"); got != fmt.Sprint(len(by)) {
			l.Errorf("%s gives %s partition fields", by, got)
		}
		var conditions []string
		for _, field := range by {
			conditions = append(conditions, filters[strings.TrimSuffix(field[strings.Index(field, "(")+1:], ")")]...)
		}
		l.expect(table, scalars.rows(), conditions...)
		if strings.HasSuffix(by[0], "(stamp)") {
			l.expectOf("pyiceberg java", table, scalars.rows(), before1970)
		}
	}
}
