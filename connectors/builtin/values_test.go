package builtin_test

import (
	"math"
	"strings"
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// A sample is a column v and values of it. The first value is an ordinary one, which every format takes.
//
// A value is nil, a bool, an int, a float64, a string or a time.Time; a decimal is its units. A list is a
// list, and an object, like the entry of a map, is the members of its columns.
type sample struct {
	declared string
	values   []any
	alone    bool // the row has no other column
}

type (
	list    []any
	members []any
)

const maxDecimal = int(columnar.MaxDecimal)

func date(year, micros int) time.Time {
	return time.Date(year, time.January, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(micros) * time.Microsecond)
}

// day returns the value of a date column.
func day(year int, month time.Month, n int) int {
	return int(time.Date(year, month, n, 0, 0, 0, 0, time.UTC).UnixMilli())
}

var (
	texts = []any{"a", "", " ", " a ", `"`, `""`, `a"b`, "a,b", "a;b", "a\tb", "a\nb", "a\r\nb", "a\rb", "a\n", "\n", `\`, `\n`, "\x00", "\x1f\x7f",
		"NULL", "null", "NA", `\N`, "NaN", "007", "=1+1", "#", "v", "é€😀", "\u2028", "\ufeffa", "\ufffd", "<&>", strings.Repeat("long ", 14_000)}
	times = []any{date(2026, 0), date(2026, 1), date(2026, 123_456), date(1970, 0), date(1970, -1), date(1970, 1_767_225_600_000), date(1900, 0),
		date(1582, 0), date(1, 0), date(0, 0), date(0, -1), date(2263, 0), date(10_000, -1), date(10_000, 0)}
)

// samples has every type with its edge values.
var samples = []sample{
	{declared: "bool", values: []any{true, false}},
	{declared: "bool|null", values: []any{true, nil}},
	{declared: "int64", values: []any{1, 0, -1, 1000, 1<<53 + 1, maxDecimal, math.MaxInt64, math.MinInt64}},
	{declared: "int32", values: []any{1, 0, math.MaxInt32, math.MinInt32}},
	{declared: "int64|null", values: []any{1, 0, nil}},
	{declared: "int64|null", values: []any{1, 0, nil}, alone: true},
	{declared: "float64", values: []any{1.5, 0.0, math.Copysign(0, -1), 0.1, 0.30000000000000004, 1.249, 12.0, 1e21, 1e-7, 1e23, 9007199254740993.0,
		math.MaxFloat64, -math.MaxFloat64, math.SmallestNonzeroFloat64, math.NaN(), math.Inf(1), math.Inf(-1)}},
	{declared: "float64|null", values: []any{1.5, 0.0, nil, math.NaN()}},
	{declared: "decimal(0)", values: []any{1, 0, -128, 128, maxDecimal, -maxDecimal}},
	{declared: "decimal(2)", values: []any{1230, 0, 1, -1, -5, 100, 1<<53 + 1, maxDecimal, -maxDecimal}},
	{declared: "decimal(3)|null", values: []any{1, 1249, 12_000, 0, nil}},
	{declared: "decimal(18)", values: []any{5 * int(1e17), 0, 1, -1, maxDecimal, -maxDecimal}},
	{declared: "string", values: texts},
	{declared: "string", values: texts, alone: true},
	{declared: "string|null", values: []any{"a", "", "NULL", "null", `\N`, nil}},
	{declared: "string|null", values: []any{"a", "", nil}, alone: true},
	{declared: "bytes", values: []any{"a", "", "\x00", "\xff\xfe", "a\n", "\xfb\xff", `\x41`, "\x35\x42\xcb", "\x36\x89\xde"}}, // in Base64 the last are NULL and None
	{declared: "bytes", values: []any{"a", "\x00", "\xff\xfe", "a\r\n", " "}, alone: true},
	{declared: "bytes|null", values: []any{"a", "", "\x35\x42\xcb", "\x36\x89\xde", "\x9e\xe9\x65", nil}},
	{declared: "timestamp(s)", values: times},
	{declared: "timestamp(ms)", values: times},
	{declared: "timestamp(us)", values: times},
	{declared: "timestamp(ns)", values: times},
	{declared: "timestamp|null", values: []any{date(2026, 0), date(1970, 0), nil}},
	{declared: "date", values: []any{day(2026, 1, 31), day(2024, 2, 29), day(1970, 1, 1), day(1969, 12, 31), day(1582, 10, 10), day(1, 1, 1), day(9999, 12, 31)}},
	{declared: "date|null", values: []any{day(2026, 1, 31), day(1970, 1, 1), nil}},
	{declared: "json", values: []any{`{"a":1}`, `{}`, `[]`, `[1,null,"x"]`, `"text"`, `""`, `"123"`, `"{}"`, `123`, `1.0`, `12345678901234567890123`, `1e400`, `true`,
		`null`, "{\n \"a\": 1\r\n}", `{"b":1,"a":2,"b":3}`, `"\ud83d\ude00\n"`}},
	{declared: "json|null", values: []any{`{"a":1}`, `null`, `""`, `"NULL"`, nil}},
	{declared: "[int64]", values: []any{list{1, 2}, list{}, list{0}, list{math.MinInt64, math.MaxInt64}, nil}},
	{declared: "[string|null]", values: []any{list{"a"}, list{""}, list{"a,b", "\"\n"}, list{nil}, list{"a", nil}}},
	{declared: "[float64]", values: []any{list{1.5}, list{math.Copysign(0, -1)}, list{math.NaN()}}},
	{declared: "[decimal(2)]", values: []any{list{1230}, list{maxDecimal, -1}}},
	{declared: "[timestamp]", values: []any{list{date(2026, 0)}, list{date(1970, -1)}, list{date(10_000, 0)}}},
	{declared: "[date]", values: []any{list{day(2026, 1, 31)}, list{day(1970, 1, 1), day(1, 1, 1)}}},
	{declared: "[bytes]", values: []any{list{"a"}, list{"", "\xff"}}},
	{declared: "[json]", values: []any{list{`{"a":1}`}, list{`"x"`, `1`}}},
	{declared: "[[int64]]", values: []any{list{list{1}}, list{list{}}, list{list{1, 2}, list{}, list{3}}, list{nil}}},
	{declared: "[{a: int64, b: string|null}]", values: []any{list{members{1, "x"}}, list{members{0, nil}, members{0, ""}}}},
	{declared: "[{a: int64|null, b: string|null}]", values: []any{list{members{1, "x"}}, list{members{nil, nil}}}},
	{declared: "{a: int64, b: string}", values: []any{members{1, "x"}, members{0, ""}}},
	{declared: "{a: int64|null, b: {c: string|null}}", values: []any{members{1, "x"}, members{0, nil}, members{nil, ""}, members{nil, nil}}},
	{declared: `{"*": int64}`, values: []any{list{members{"a", 1}}, list{}, list{members{"", 0}, members{"a\n\"", -1}, members{"é", 2}}, nil}},
	{declared: `{"*": string|null}`, values: []any{list{members{"a", "x"}}, list{members{"a", ""}}, list{members{"a", nil}}}},
	{declared: `{"*": [decimal(2)]}`, values: []any{list{members{"a", list{1230}}}, list{members{"a", list{}}}}},
}

// errorRow stands for a value that makes its row fail.
type errorRow struct{}

// A conversion is a sample that is read as another type, with the result of each value. It is the same in all formats.
type conversion struct {
	sample
	readAs string
	want   []any
}

func converted(written, readAs string, pairs ...any) conversion {
	c := conversion{sample: sample{declared: written}, readAs: readAs}
	for i := 0; i < len(pairs); i += 2 {
		c.values, c.want = append(c.values, pairs[i]), append(c.want, pairs[i+1])
	}
	return c
}

var conversions = []conversion{
	converted("int64|null", "int64", 1, 1, nil, errorRow{}),
	converted("int64", "float64", 1, 1.0, 1<<53, float64(1<<53)),
	converted("int64", "decimal(2)", 1, 100, int(1e16-1), int(1e18-100), int(1e16), errorRow{}, math.MaxInt64, errorRow{}, math.MinInt64, errorRow{}),
	converted("int64", "decimal(18)", 0, 0, 1, errorRow{}, 10, errorRow{}, 19, errorRow{}),
	converted("int64", "timestamp(ms)", 1767225600000, date(2026, 0), 1767225600, errorRow{}, math.MaxInt64, errorRow{}, math.MinInt64, errorRow{}),
	converted("int64", "timestamp(s)", 1767225600, date(2026, 0), 1767225600000, errorRow{}),
	converted("int64", "timestamp(ns)", 1767225600000001999, date(2026, 1)),
	converted("int64", "date", 20260131, day(2026, 1, 31), 20260229, errorRow{}, 46085, errorRow{}, 1767225600000, errorRow{}, math.MinInt64, errorRow{}),
	converted("string", "date", "2026-01-31", day(2026, 1, 31), "2026-02-01T00:00:00+09:00", day(2026, 2, 1), "2026-01-31 10:00", errorRow{},
		"2026-02-29", errorRow{}, "0000-01-01", errorRow{}, "04/03/2026", errorRow{}),
	converted("float64", "int64", 2.0, 2, 1.5, errorRow{}, 1e18, int(1e18), 1e19, errorRow{}, math.NaN(), errorRow{}),
	converted("float64", "decimal(2)", 0.1, 10, 0.30000000000000004, errorRow{}, 1e16, errorRow{}, math.Inf(1), errorRow{}),
	converted("float64", "decimal(18)", 0.5, int(5e17), 9.5, errorRow{}, 18.5, errorRow{}),
	converted("decimal(2)", "int64", 1200, 12, 1250, errorRow{}),
	converted("decimal(2)", "float64", 1230, 12.3, maxDecimal, 1e16),
	converted("decimal(4)", "decimal(2)", 125_000, 1250, 125_050, errorRow{}),
	converted("decimal(2)", "decimal(18)", 25, int(25e16), 950, errorRow{}, 1850, errorRow{}, -950, errorRow{}),
}
