package fit

import (
	"math"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

func TestValuesFitExactlyOrFail(t *testing.T) {
	f := New(time.FixedZone("", 3600))
	type put = func(*columnar.Buffer) error
	integer := func(n int64) put { return func(c *columnar.Buffer) error { return f.Int(c, n) } }
	unsigned := func(n uint64) put { return func(c *columnar.Buffer) error { return f.Uint(c, n) } }
	float := func(x float64, bits int) put { return func(c *columnar.Buffer) error { return f.Float(c, x, bits) } }
	decimal := func(unscaled string, scale int) put {
		return func(c *columnar.Buffer) error { return f.Decimal(c, []byte(unscaled), scale) }
	}
	at := func(n int64, u columnar.Unit, local bool) put {
		return func(c *columnar.Buffer) error { return f.Time(c, n, u, local) }
	}
	text := func(s string) put { return func(c *columnar.Buffer) error { return Text(c, []byte(s)) } }
	for i, c := range []struct {
		typ  string
		put  put
		want string // the value, or ! and a part of the error
	}{
		{"float64", integer(1 << 53), "9.007199254740992e+15"},
		{"float64", integer(1<<53 + 1), "!exactly"},
		{"float64", integer(math.MaxInt64), "!exactly"},
		{"decimal(2)", integer(-3), "-3"},
		{"decimal(2)", integer(1e16), "!out of range"},
		{"timestamp(s)", integer(60), "1970-01-01T00:01:00Z"},
		// Unix seconds became January 1970 without a word, unlike in JSON.
		{"timestamp", integer(1767225600), "!1767225600 is a time of January 1970 as timestamp(ms), but of 2026 as timestamp(s)"},
		{"timestamp(s)", integer(1767225600), "2026-01-01T00:00:00Z"},
		{"timestamp(s)", integer(1767225600000), "!declare the column timestamp(ms)"},
		{"timestamp", integer(20260102), "2026-01-01T23:00:00Z"},
		{"timestamp(ns)", integer(-1), "1969-12-31T23:59:59.999999Z"},
		{"timestamp", integer(math.MinInt64), "!out of range"},
		{"bool", integer(1), "!no bool"},
		{"int64", unsigned(1 << 63), "!out of range"},
		{"string", unsigned(math.MaxUint64), "18446744073709551615"},
		{"float64", unsigned(math.MaxUint64), "!exactly"},
		{"int64", float(1<<62, 64), "4611686018427387904"},
		{"int64", float(1.5, 64), "!after the point"},
		{"decimal(2)", float(float64(float32(0.1)), 32), "0.1"},
		{"decimal(2)", float(math.NaN(), 64), "!only a float64"},
		{"decimal(2)", decimal("\x02\xe9\x0e\xdd\x00", 9), "12.5"},
		{"decimal(2)", decimal("\x30\xd9", 3), "!after the point"},
		{"decimal(2)", decimal(strings.Repeat("\xff", 16), 2), "-0.01"},
		{"decimal(0)", decimal("\x7f"+strings.Repeat("\xff", 7), 0), "!out of range"},
		{"decimal(0)", decimal("", 0), "!must have"},
		{"string", decimal("\x01"+strings.Repeat("\x00", 8), 2), "184467440737095516.16"},
		{"timestamp", at(-1, columnar.Nanosecond, false), "1969-12-31T23:59:59.999999Z"},
		{"timestamp", at(0, columnar.Millisecond, true), "1969-12-31T23:00:00Z"},
		{"timestamp", at(math.MaxInt64, columnar.Millisecond, false), "!out of range"},
		{"timestamp", func(c *columnar.Buffer) error { return f.Date(c, 1) }, "1970-01-01T23:00:00Z"},
		{"string", text("\xff"), "!not UTF-8"},
		{"json", text(" [1] "), " [1] "},
		{"json", text(""), "!not JSON"},
		{"int64", Null, "!declare it int64|null"},
	} {
		typ, err := columnar.ParseType(c.typ)
		if err != nil {
			t.Fatal(err)
		}
		col := columnar.NewBuffer(typ, 0)
		err = c.put(col)
		if part, fails := strings.CutPrefix(c.want, "!"); fails {
			if err == nil || !strings.Contains(err.Error(), part) || col.Len() > 0 {
				t.Errorf("case %d: %d values and %v, want %q", i, col.Len(), err, part)
			}
		} else if err != nil {
			t.Errorf("case %d: %v", i, err)
		} else if got := col.Array().ValueStr(0); got != c.want {
			t.Errorf("case %d: %s, want %s", i, got, c.want)
		}
	}
}

func TestAppendUnscaled(t *testing.T) {
	var s Speller
	for n, size := range map[int64]int{0: 1, -1: 1, 127: 1, 128: 2, -128: 1, -129: 2, math.MaxInt64: 8, math.MinInt64: 8} {
		if got := AppendUnscaled(nil, n); len(got) != size || string(s.Spell(got, 0)) != big.NewInt(n).String() {
			t.Errorf("%d is %x", n, got)
		}
	}
}

func TestInUnitRefusesToRound(t *testing.T) {
	if n, err := InUnit(-2000, columnar.Millisecond); n != -2 || err != nil {
		t.Errorf("got %d, %v", n, err)
	}
	for unit, micros := range map[columnar.Unit]int64{columnar.Millisecond: 1500, columnar.Nanosecond: 1e16} {
		if n, err := InUnit(micros, unit); err == nil {
			t.Errorf("%d µs became %d %s", micros, n, unit)
		}
	}
}
