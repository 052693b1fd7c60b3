package expr

import (
	"fmt"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

var conversionFunctions = []builtin{
	{
		Function: Function{Name: "int", Category: "conversion",
			Doc:      "Converts to int64. A float or decimal is truncated towards zero, a boolean becomes 0 or 1, a timestamp or duration becomes microseconds, and a date days since 1970. A string or JSON value must be a whole number, in any notation that [`csv`](formats.md#csv) reads.",
			Nulls:    "null in, null out; JSON null is null",
			Errors:   "text that is not an integer; a number beyond int64; NaN",
			Examples: []Example{{`int("42")`, "42"}, {"int(-1.9)", "-1"}, {"int(true)", "1"}, {`int(fromJSON("{\"a\": 9007199254740993}").a)`, "9007199254740993"}}},
		overloads: []overload{
			{params: []param{p("x", kInt)}, result: typ{kind: kInt}, cost: costLoop, fn: fn1[int64, int64](sameInt)},
			{params: []param{p("x", kFloat)}, result: typ{kind: kInt}, fails: true, fn: fn1[float64, int64](floatToInt)},
			{params: []param{p("x", kDecimal)}, result: typ{kind: kInt}, typed: func(arg kind, _ []value) (kind, kernel, *argError) {
				power := columnar.PowersOfTen[arg.scale()]
				return kInt, fn1[int64, int64](func(x int64) (int64, error) { return x / power, nil }), nil
			}},
			{params: []param{p("s", kString)}, result: typ{kind: kInt}, fails: true, fn: fn1[string, int64](textToInt)},
			{params: []param{p("b", kBool)}, result: typ{kind: kInt}, fn: fn1[uint8, int64](boolToInt)},
			{params: []param{p("t", kTime)}, result: typ{kind: kInt}, cost: costLoop, fn: fn1[int64, int64](sameInt)},
			{params: []param{p("d", kDate)}, result: typ{kind: kInt}, fn: fn1[int64, int64](dateToInt)},
			{params: []param{p("d", kDuration)}, result: typ{kind: kInt}, cost: costLoop, fn: fn1[int64, int64](sameInt)},
			{params: []param{p("j", kJSON)}, result: typ{kInt, true}, fails: true, fn: fn1[string, int64](jsonToInt)},
		},
	},
	{
		Function: Function{Name: "float", Category: "conversion",
			Doc:      "Converts to the nearest float64. A string or JSON value must be a number, in any notation that [`csv`](formats.md#csv) reads, or `NaN` or `Infinity`.",
			Nulls:    "null in, null out; JSON null is null",
			Errors:   "text that is not a number, or beyond float64",
			Examples: []Example{{`float("1.5")`, "1.5"}, {"float(3)", "3.0"}}},
		overloads: []overload{
			{params: []param{p("x", kFloat)}, result: typ{kind: kFloat}, fn: fn1[float64, float64](float1(func(x float64) float64 { return x }))},
			{params: []param{p("s", kString)}, result: typ{kind: kFloat}, fails: true, fn: fn1[string, float64](textToFloat)},
			{params: []param{p("j", kJSON)}, result: typ{kFloat, true}, fails: true, fn: fn1[string, float64](jsonToFloat)},
		},
	},
	{
		Function: Function{Name: "string", Category: "conversion",
			Doc:      "Converts to a string: numbers in their shortest form, decimals with all their digits, timestamps as RFC 3339 in UTC, dates as `2026-01-31`, durations as `1d2h30m`, bytes as UTF-8. A JSON string is unquoted; any other JSON value gives its JSON text.",
			Nulls:    "null in, null out; JSON null is null",
			Errors:   "bytes that are not UTF-8",
			Examples: []Example{{"string(42)", `"42"`}, {"string(1e6)", `"1000000"`}, {`string(fromJSON("{\"a\": \"x\"}").a)`, `"x"`}}},
		overloads: []overload{
			{params: []param{p("s", kString)}, result: typ{kind: kString}, cost: costLoop, fn: fn1[string, string](sameText)},
			{params: []param{p("x", kInt)}, result: typ{kind: kString}, fn: text1[int64](appendInt)},
			{params: []param{p("x", kFloat)}, result: typ{kind: kString}, fn: text1[float64](appendFloat)},
			{params: []param{p("x", kDecimal)}, result: typ{kind: kString}, typed: func(arg kind, _ []value) (kind, kernel, *argError) {
				scale := arg.scale()
				return kString, text1[int64](func(dst []byte, x int64) ([]byte, error) { return columnar.AppendDecimal(dst, x, scale), nil }), nil
			}},
			{params: []param{p("b", kBool)}, result: typ{kind: kString}, fn: fn1[uint8, string](boolToText)},
			{params: []param{p("t", kTime)}, result: typ{kind: kString}, fn: text1[int64](appendTimestamp)},
			{params: []param{p("d", kDate)}, result: typ{kind: kString}, fn: text1[int64](appendDate)},
			{params: []param{p("d", kDuration)}, result: typ{kind: kString}, fn: text1[int64](appendDuration)},
			{params: []param{p("b", kBytes)}, result: typ{kind: kString}, fails: true, fn: fn1[string, string](bytesToText)},
			{params: []param{p("j", kJSON)}, result: typ{kString, true}, fails: true, fn: text1[string](jsonToText)},
		},
	},
	{
		Function: Function{Name: "bool", Category: "conversion",
			Doc:      "Converts a string or JSON value: `true`, `t`, `yes`, `y`, `on` or `1`, or their opposites, in any case. For numbers write `x != 0`.",
			Nulls:    "null in, null out; JSON null is null",
			Errors:   "anything else",
			Examples: []Example{{`bool("true")`, "true"}}},
		overloads: []overload{
			{params: []param{p("b", kBool)}, result: typ{kind: kBool}, fn: fn1[uint8, uint8](func(b uint8) (uint8, error) { return b, nil })},
			{params: []param{p("s", kString)}, result: typ{kind: kBool}, fails: true, fn: fn1[string, uint8](textToBool)},
			{params: []param{p("j", kJSON)}, result: typ{kBool, true}, fails: true, fn: fn1[string, uint8](jsonToBool)},
		},
	},
	{
		Function: Function{Name: "bytes", Category: "conversion",
			Doc:      "The UTF-8 bytes of a string.",
			Examples: []Example{{`len(bytes("é"))`, "2"}}},
		overloads: []overload{
			{params: []param{p("s", kString)}, result: typ{kind: kBytes}, cost: costLoop, fn: fn1[string, string](sameText)},
			{params: []param{p("b", kBytes)}, result: typ{kind: kBytes}, cost: costLoop, fn: fn1[string, string](sameText)},
		},
	},
	{
		Function: Function{Name: "timestamp", Category: "conversion",
			Doc:    "Converts a string or JSON value as [a column](formats.md#json) of type `timestamp` reads it. A time without an offset is local time in the zone, and a date is its midnight there. For other layouts use `parse_time`; for numbers other than milliseconds from 1977 to 2099, `from_unix`.",
			Nulls:  "null in, null out; JSON null is null",
			Errors: "text that is not a time with the year first",
			Examples: []Example{{`timestamp("2026-01-02T03:04:05+01:00")`, `timestamp("2026-01-02T02:04:05Z")`},
				{`timestamp("2026-01-02 03:04", "Asia/Tokyo")`, `timestamp("2026-01-01T18:04:00Z")`}}},
		overloads: append([]overload{{params: []param{p("t", kTime)}, result: typ{kind: kTime}, cost: costLoop, fn: fn1[int64, int64](sameInt)}}, zoned(
			overload{params: []param{p("s", kString)}, result: typ{kind: kTime}, fails: true, local: bindTimestamp(sameText)},
			overload{params: []param{p("j", kJSON)}, result: typ{kTime, true}, fails: true, local: bindTimestamp(jsonScalar)},
			overload{params: []param{p("d", kDate)}, result: typ{kind: kTime}, local: bindMidnight},
		)...),
	},
}

var (
	errNotFinite = failedIn("int", "not a finite number")
	errIntRange  = failedIn("int", "beyond the range of int64")
	errNotUTF8   = failedIn("string", "the bytes are not UTF-8")
)

func sameInt(x int64) (int64, error)    { return x, nil }
func sameText(s string) (string, error) { return s, nil }
func boolToInt(b uint8) (int64, error)  { return int64(b), nil }

func floatToInt(x float64) (int64, error) {
	switch {
	case x != x || math.IsInf(x, 0):
		return 0, errNotFinite
	case x >= 1<<63 || x < -1<<63:
		return 0, errIntRange
	}
	return int64(x), nil
}

// isWord reports whether s has only ASCII letters, and so is no integer in any notation.
func isWord(s string) bool {
	for i := range len(s) {
		if s[i]|0x20-'a' >= 26 {
			return false
		}
	}
	return true
}

func textToInt(s string) (int64, error) {
	const refusal = "is not an integer"
	if isWord(s) {
		return 0, failedOnText("int", s, refusal)
	}
	var numbers scalar.Numbers
	x, err := numbers.Int(scalar.Text(s))
	switch err {
	case nil:
		return x, nil
	case scalar.ErrRange:
		return 0, errIntRange
	case scalar.ErrAmbiguous:
		return 0, errAmbiguous("int", s)
	}
	return 0, failedOnText("int", s, refusal)
}

func textToFloat(s string) (float64, error) {
	var numbers scalar.Numbers
	x, err := numbers.Float(scalar.Text(s))
	switch err {
	case nil:
		return x, nil
	case scalar.ErrRange:
		return 0, failedOnText("float", s, "is beyond the range of float64")
	case scalar.ErrAmbiguous:
		return 0, errAmbiguous("float", s)
	}
	if x, err := strconv.ParseFloat(s, 64); err == nil { // hexadecimal, which no format reads
		return x, nil
	}
	return 0, failedOnText("float", s, "is not a number")
}

func errAmbiguous(function, s string) error {
	return failedIn(function, "%q is %v Remove or change the separator with replace", clip(s, 40), scalar.ErrAmbiguous)
}

func textToBool(s string) (uint8, error) {
	b, ok := scalar.Bool(scalar.Text(s))
	if !ok {
		return 0, failedOnText("bool", s, "is neither true nor false")
	}
	return uint8(b2i(b)), nil
}

// bindTimestamp binds timestamp for arguments from which text extracts the time.
func bindTimestamp(text func(string) (string, error)) localBind {
	return func(_ []value, zone *time.Location, _ bool) (kernel, *argError) {
		return withClock(zone, func(clock *calendar.Clock) kernel {
			return fn1[string, int64](func(s string) (int64, error) {
				s, err := text(s)
				if err != nil {
					return 0, err
				}
				t, local, err := textToTime(s)
				if local {
					t = clock.Instant(t)
				}
				return t, err
			})
		}), nil
	}
}

// textToTime reads a time; if local is set, it is wall time. Where a column would warn that a
// number may have another unit, it fails.
func textToTime(s string) (t int64, local bool, err error) {
	text := scalar.Trim(scalar.Text(s))
	if t, local, err = scalar.Time(text); err == nil {
		return t, local, nil
	}
	n, end := scalar.Scan(text, 0)
	switch {
	case err == scalar.ErrDayFirst:
		return 0, false, diagnosed(diagnosis.AmbiguousTime, fmt.Sprintf("%q is %v", clip(s, 60), err), " Use parse_time")
	case end == 0 || end != len(text):
		return 0, false, fmt.Errorf("%q is %w", clip(s, 60), err)
	case n.LikeDate():
		if t, ok := scalar.Date(n.Mantissa); ok {
			return t, true, nil
		}
	}
	if t, err := n.Scaled(3, true); err == nil && t >= calendar.DayNumber(1977, 1, 1)*usPerDay && t < calendar.DayNumber(2100, 1, 1)*usPerDay {
		return t, false, nil
	}
	return 0, false, diagnosed(diagnosis.NumberAsTime, fmt.Sprintf("%q is not a time", clip(s, 60)), "; for a number since 1970, name its unit in from_unix")
}

func boolToText(b uint8) (string, error) {
	if b == triTrue {
		return "true", nil
	}
	return "false", nil
}

func bytesToText(s string) (string, error) {
	if !utf8.ValidString(s) {
		return "", errNotUTF8
	}
	return s, nil
}

func appendInt(dst []byte, x int64) ([]byte, error) { return strconv.AppendInt(dst, x, 10), nil }

// appendFloat writes the shortest text that reads back as x, without an exponent
// from 1e-6 up to 1e21, as JSON and JavaScript do.
func appendFloat(dst []byte, x float64) ([]byte, error) {
	switch {
	case x != x:
		return append(dst, "NaN"...), nil
	case math.IsInf(x, 1):
		return append(dst, "Infinity"...), nil
	case math.IsInf(x, -1):
		return append(dst, "-Infinity"...), nil
	}
	format := byte('f')
	if a := math.Abs(x); a != 0 && (a < 1e-6 || a >= 1e21) {
		format = 'e'
	}
	return strconv.AppendFloat(dst, x, format, -1, 64), nil
}
