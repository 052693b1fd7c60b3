//go:build unix

package mysql

import (
	"fmt"
	"regexp"
	"strings"
)

// samples are values as SQL writes them, and as a declared column has them. A ! begins the cause of an error row.
var samples = []struct{ sqlType, literal, declared, want string }{
	{"boolean", "TRUE", "bool", "true"},
	{"bit(1)", "0", "bool", "false"},
	{"tinyint(1)", "2", "bool", "!declare the column as int64"},
	{"tinyint(1)", "2", "int64", "2"},
	{"smallint(5) zerofill", "7", "string", "7"},
	{"mediumint", "-8388608", "int64", "-8388608"},
	{"int unsigned", "4294967295", "float64", "4.294967295e+09"},
	{"int", "NULL", "int64|null", "(null)"},
	{"int", "NULL", "int64", "!null"},
	{"bigint", "-9223372036854775808", "int64", "-9223372036854775808"},
	{"bigint unsigned", "9223372036854775808", "int64", "!declare the column as string"},
	{"bigint unsigned", "18446744073709551615", "string", "18446744073709551615"},
	{"bit(12)", "b'100000000001'", "int64", "2049"},
	{"year", "2155", "int64", "2155"},
	{"year", "0", "int64", "0"},
	{"decimal(40,20)", "-12.25", "decimal(2)", "-12.25"},
	{"decimal(8,3)", "1.255", "decimal(2)", "!more decimal places"},
	{"decimal(30,0)", "100000000000000000", "decimal(2)", "!fewer decimal places"},
	{"float", "1234567.875", "float64", "1.234567875e+06"},
	{"float", "0.1", "string", "0.10000000149011612"},
	{"double", "-1.7976931348623157e308", "float64", "-1.7976931348623157e+308"},
	{"char(8)", "'paid '", "string", "paid"},
	{"varchar(8) CHARSET latin1", "'é€ '", "string", "é€ "},
	{"text", "''", "string", ""},
	{"longtext CHARSET utf16", "'😀'", "string", "😀"},
	{"enum('a', 'é')", "'é'", "string", "é"},
	{"set('a', 'b', 'c')", "'c,a'", "string", "a,c"},
	{"set('a')", "''", "string", ""},
	{"binary(4)", "X'ff'", "bytes", "/wAAAA=="},
	{"varbinary(4)", "''", "bytes", ""},
	{"blob", "X'ff'", "string", `!"0xff".*not UTF-8`},
	{"point", "POINT(0, 0)", "bytes", "AAAAAAEBAAAAAAAAAAAAAAAAAAAAAAAAAA=="},
	{"date", "'9999-12-31'", "date", "9999-12-31"},
	{"date", "'2024-07-01'", "timestamp", "2024-06-30T22:00:00Z"},
	{"date", "'0000-00-00'", "date", "!declare the column as string"},
	{"date", "'2023-02-31'", "date", "!declare the column as string"},
	{"date", "'0000-00-00'", "string", "0000-00-00"},
	{"datetime(6)", "'2024-01-01 12:00:00.000001'", "timestamp", "2024-01-01T11:00:00.000001Z"},
	{"datetime", "'2023-02-31'", "timestamp", "!declare the column as string"},
	{"datetime", "'2023-00-00'", "timestamp", "!declare the column as string"},
	{"timestamp(3) NULL", "'2024-01-01 12:00:00.5'", "timestamp", "2024-01-01T09:00:00.5Z"},
	{"timestamp NULL", "0", "timestamp", "!declare the column as string"},
	{"time(2)", "'-100:00:00.25'", "string", "-100:00:00.25"},
	{"json", "JSON_OBJECT('a', 1.50, 'b', DATE '2024-01-02')", "json", `{"a": 1.50, "b": "2024-01-02"}`},
	{"json", "'[1, 2]'", "[int64]", "[1,2]"},
	{"text", "'{'", "json", "!not JSON"},
	{"text", `'[1], "list": [2]'`, "[int64]", "!not JSON"},
}

// readsEveryType gives each column a source of its own, so that an error row hides no other value.
func readsEveryType(db *database) {
	f := db.feed()
	var columns, literals []string
	for i, s := range samples {
		columns, literals = append(columns, fmt.Sprintf("c%d %s", i, s.sqlType)), append(literals, s.literal)
		f.add("zone: Europe/Berlin", fmt.Sprintf("schema: {c%d: %s}", i, s.declared))
	}
	insert := "SET sql_mode = ALLOW_INVALID_DATES; INSERT t VALUES (" + strings.Join(literals, ", ") + ")"
	db.must("CREATE TABLE t ("+strings.Join(columns, ", ")+")", insert)
	f.CatchUp()
	db.must(insert)
	f.Members[0].readSome()
	for i, s := range samples {
		want := fmt.Sprintf("^snapshot %s\ninsert %[1]s$", regexp.QuoteMeta(s.want))
		if cause, fails := strings.CutPrefix(s.want, "!"); fails {
			want = fmt.Sprintf("^error .*%s.*\nerror .*%[1]s.*$", cause)
		}
		if got := strings.Join(f.Members[i].Events, "\n"); !regexp.MustCompile(want).MatchString(got) {
			db.Errorf("%v: got %q", s, got)
		}
	}
}
