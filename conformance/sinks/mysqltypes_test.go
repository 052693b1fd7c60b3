//go:build unix

package sinks

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/sinktest"
)

func myTypes(t *testing.T, db mysql) {
	for _, keys := range []string{"", "key: id"} {
		s := db.sink("id: int64, "+everyType, "", keys, "create: true")
		s.send(`{"id":1,`+fullRow[1:], `{"id":2,`+emptyRow[1:])
		expect(t, db, `SELECT ok, n, x, d, s, HEX(b), at, JSON_UNQUOTE(JSON_EXTRACT(tags, '$[2]')), user_name = '', REPLACE(CONCAT_WS('', j, items, grid), ' ', ''), day FROM t ORDER BY id; DROP TABLE t`,
			`1|-9223372036854775808|0.30000000000000004|-9999999999999999.99|`+hostileText+`|005CFF|1938-01-02 03:04:05.000006|`+hostileText+`|1|{"a":["\\"]}[{"sku":"\""}][[1],[],[2,3]]|1938-01-02`, "|||||||||[]|")
	}
}

// Even in strict mode the server rounds 1.26 to 1.3, and 23:59:59.7 into the next year.
func myExistingTypes(t *testing.T, db mysql) {
	type column struct{ sql, typ, good, stored, bad string } // bad has | between its values
	columns := []column{
		{"decimal(8,1)", "decimal(2)", `1.20`, "1.2", `1.26|10000000`},
		{"decimal(65,0)", "float64", `1e20`, "100000000000000000000", `0.5|1e65|1e300`},
		{"decimal(30,1)", "string", `"12345678901234567890.10"`, "12345678901234567890.1", `"1.26"|"1)"|""`},
		{"bigint unsigned", "string", `"18446744073709551615"`, "18446744073709551615", `"18446744073709551616"|"-1"|"1.5"`},
		{"tinyint", "decimal(1)", `-128`, "-128", `128|0.5`},
		{"bit(64)", "int64", `4702111234474983745`, "AAAAAAAA", `-1`},
		{"bit(7)", "int64", `65`, "A", `128`},
		{"bit(1)", "bool", `true`, "\x01", ``},
		{"year", "int64", `2026`, "2026", `26|1900|-1`},
		{"float", "float64", `0.1`, "0.1", `16777217|1e300`},
		{"float(5,2)", "float64", `1.2300000190734863`, "1.23", `1.235|1000`},
		{"double", "int64", `3`, "3", `9007199254740993`},
		{"datetime", "timestamp", `"2026-07-01T10:00:00Z"`, "2026-07-01 12:00:00", `"2026-12-31T22:59:59.7Z"|"9999-12-31T23:30:00Z"`},
		{"timestamp(1)", "timestamp", `"2026-07-01T10:00:00.5Z"`, "2026-07-01 19:00:00.5", `"2026-07-01T10:00:00.55Z"|0|"2200-01-01T00:00:00Z"`},
		{"date", "timestamp", `"2026-06-30T22:00:00Z"`, "2026-07-01", `"2026-07-01T00:00:00Z"`},
		{"date", "string", `"0000-00-00"`, "0000-00-00", `"2026-02-30"|"2026-01-01 12:00:00"`},
		{"datetime", "string", `"2026-01-01 12:00:00"`, "2026-01-01 12:00:00", `"2026-12-31 23:59:59.7"`},
		{"time", "string", `"-838:59:59"`, "-838:59:59", `"839:00:00"|"12:00:00.5"|"12"`},
		{"varchar(2)", "string", `"äö"`, "äö", `"ab "|"😀"`},
		{"char(2)", "string", `" a"`, " a", `"a "`},
		{"tinytext", "string", `"a\u0000"`, "a\x00", `"` + strings.Repeat(" ", 256) + `"|"` + strings.Repeat("x", 256) + `"`},
		{"binary(2)", "bytes", `"QUE="`, "AA", `"QQ=="|"QUFB"`},
		{"varbinary(1)", "string", `""`, "", `"a "`},
		{"enum('a','B','1')", "string", `"1"`, "1", `"b"|"2"|""|"a "`},
		{"set('a','b')", "string", `"a,b"`, "a,b", `"b,a"|"a,a"|"a,"|"3"`},
		{"json", "string", `"[1]"`, "[1]", `"{"`},
		{"point", "bytes", `"AAAAAAEBAAAAAAAAAAAAAAAAAAAAAAAAAA=="`, "\x00\x00\x00\x00\x01\x01" + strings.Repeat("\x00", 19), `"QQ=="`},
	}
	if db.MariaDB {
		const uuid = "123e4567-e89b-12d3-a456-426614174000"
		columns = append(columns, column{"uuid", "string", `"` + uuid + `"`, uuid, `"nope"`}, column{"inet6", "string", `"::1"`, "::1", `"nope"`}, column{"inet4", "string", `"127.0.0.1"`, "127.0.0.1", `"nope"`})
	} else {
		columns = append(columns, column{"json", "json", `[0.1]`, "[0.1]", `[9999999999999999.99]|` + strings.Repeat("[", 101) + strings.Repeat("]", 101)}, column{"vector(1)", "bytes", `"QUFBQQ=="`, "AAAA", `"QQ=="|"QUFBQUFBQUE="`})
	}
	var definitions, schema, good, stored, bad, rejected []string
	for i, c := range columns {
		name := fmt.Sprint("c", i)
		definitions, schema = append(definitions, name+" "+c.sql+" NULL"), append(schema, name+": "+c.typ+"|null")
		good, stored = append(good, fmt.Sprintf("%q:%s", name, c.good)), append(stored, c.stored)
		for value := range strings.FieldsFuncSeq(c.bad, func(r rune) bool { return r == '|' }) {
			bad, rejected = append(bad, fmt.Sprintf("{%q:%s}", name, value)), append(rejected, fmt.Sprintf("1/%d:", len(bad)))
		}
	}
	db.Must("CREATE TABLE t (" + strings.Join(definitions, ", ") + ")")
	s := db.sink(strings.Join(schema, ", "), "", "", "zone: Europe/Berlin")
	s.deliver(sinktest.Delivery(s.rows("{"+strings.Join(good, ",")+"}"), s.rows(bad...)), rejected...)
	expect(t, db, "SELECT * FROM t", strings.Join(stored, "|"))
}

// A key of every type is created, found again, listed and deleted.
func myKeyTypes(t *testing.T, db mysql) {
	const row = `{"ok":true,"n":9007199254740993,"x":0.1,"d":1.25,"s":"😀,NULL","b":"AP8=","at":"2026-07-01T10:00:00.5Z","day":"1938-01-02","v":1}`
	for _, zone := range []string{"UTC", "Europe/Berlin"} {
		s := db.sink("v: int64, ok: bool, n: int64, x: float64, d: decimal(2), s: string, b: bytes, at: timestamp, day: date", "table: {key: [day, ok, n, x, d, s, b, at]}", "", "create: true, zone: "+zone)
		neighbor := strings.Replace(row, "993", "992", 1)
		s.send(row, neighbor)
		s.send(strings.Replace(row, `"v":1`, `"v":2`, 1), "-"+neighbor)
		if got := s.keys(); !slices.Equal(got, []string{"1938-01-02|true|9007199254740993|0.1|1.25|😀,NULL|AP8=|2026-07-01T10:00:00.5Z"}) {
			t.Errorf("%s: the keys are %q", zone, got)
		}
		expect(t, db, "SELECT v FROM t; DROP TABLE t", "2")
	}
}

// The default collations merged the keys a, A and á into one row.
func myCollations(t *testing.T, db mysql) {
	s := db.sink("k: string", "table: k", "", "create: true")
	for _, collation := range []string{"", "utf8mb4_general_ci", "utf8mb4_bin"} {
		if collation != "" {
			db.Must("DROP TABLE t; CREATE TABLE t (k varchar(9) COLLATE " + collation + " PRIMARY KEY)")
			s.refuses("two keys for one")
			s.repair(db, "varchar(9) COLLATE")
		}
		s.send(`{"k":"a"}`, `{"k":"A"}`, `{"k":"á"}`, `{"k":"a "}`, `{"k":""}`)
		s.send(`-{"k":"a"}`)
		if got := s.keys(); !slices.Equal(got, []string{"", "A", "a ", "á"}) {
			t.Errorf("%s: the keys are %q", collation, got)
		}
	}
}

func myNullKeys(t *testing.T, db mysql) {
	s := db.sink("a: string|null, b: int64|null, n: int64", "table: {key: [a, b]}", "", "create: true")
	const all = "SELECT * FROM t ORDER BY a, b"
	for _, create := range []string{"", "CREATE TABLE t (a varbinary(9), b int, n int, PRIMARY KEY (a, b))"} {
		first := strict(sinktest.Delivery(s.rows(`{"a":"x","b":1,"n":1}`, `{"a":"x","n":2}`, `{"b":1,"n":3}`, `{"n":0}`, `{"n":4}`)))
		if create != "" {
			db.Must(create)
			s.deliver(first, slices.Repeat([]string{"0/ cannot be null"}, 3)...) // the last row replaces another
			db.Must(fixIn(t, s.warnings()))
		}
		s.deliver(first)
		if got, want := s.keys(), []string{"(null)|(null)", "(null)|1", "x|(null)", "x|1"}; !slices.Equal(got, want) || s.warnings() != "" {
			t.Errorf("%s: got the keys %q, and the warning %q", create, got, s.warnings())
		}
		s.send(`{"n":5}`, `-{"a":"x","n":0}`, `{"b":1,"n":3}`)
		expect(t, db, all, "||5", "|1|3", "x|1|1")
		s.send(`-{"n":0}`, `-{"a":"x","b":1,"n":0}`)
		expect(t, db, all+"; DROP TABLE t", "|1|3")
	}
}

func myRepeatedHour(t *testing.T, db mysql) {
	db.Must("CREATE TABLE t (at datetime PRIMARY KEY)")
	s := db.sink("at: timestamp", "table: at", "", "create: true, zone: Europe/Berlin")
	hours := []string{`{"at":"2026-10-25T00:00:00Z"}`, `{"at":"2026-10-25T01:00:00Z"}`}
	s.deliver(sinktest.Delivery(s.rows(hours...)), "0/1: twice")
	if got := s.keys(); !slices.Equal(got, []string{"2026-10-25T00:00:00Z"}) {
		t.Errorf("the keys are %q", got)
	}
	db.Must("DROP TABLE t")
	s.send(hours...)
	expect(t, db, "SELECT count(*) FROM t", "2")
}
