package pgtypes

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// column returns one with a single value.
func column(kind columnar.Kind, value any) *columnar.Buffer {
	b := columnar.NewBuffer(columnar.Type{Kind: kind}, 1)
	switch v := value.(type) {
	case int:
		b.AppendInt64(int64(v))
	case time.Duration:
		b.AppendInt64(v.Microseconds())
	case time.Time:
		b.AppendInt64(v.UnixMicro())
	case float64:
		b.AppendFloat64(v)
	case bool:
		b.AppendBool(v)
	case string:
		b.AppendString(v)
	}
	return b
}

func texts(items ...any) *columnar.Buffer {
	elements, _ := columnar.NewSchema(columnar.Column{Type: columnar.Type{Kind: columnar.String, Nullable: true}})
	b := columnar.NewBuffer(columnar.ListOf(elements), 1)
	for _, item := range items {
		if text, ok := item.(string); ok {
			b.Elems[0].AppendString(text)
		} else {
			b.Elems[0].AppendNull()
		}
	}
	b.AppendList()
	return b
}

func TestTextHasNoNUL(t *testing.T) {
	for _, appendTo := range []Appender{
		Type{Base: Text}.Text(column(columnar.String, "a\x00b").Array(), time.UTC),
		Type{Base: Text, Array: true}.Binary(texts("a\x00b").Array(), time.UTC),
	} {
		if got := appendTo(nil, 0); !bytes.HasSuffix(got, []byte("a\uFFFDb")) {
			t.Errorf("got %q", got)
		}
	}
}

// checkBinary lets pgx encode the value of a text, and compares that with the binary format.
func checkBinary(t *testing.T, typ Type, values *columnar.Buffer, zone *time.Location) {
	t.Helper()
	text, got := typ.Text(values.Array(), zone)([]byte{}, 0), typ.Binary(values.Array(), zone)(nil, 0)
	types := pgtype.NewMap()
	known, _ := types.TypeForOID(typ.ID())
	value, err := known.Codec.DecodeValue(types, typ.ID(), pgtype.TextFormatCode, text)
	if err != nil {
		t.Fatalf("%s %s: %v", typ, text, err)
	}
	if want, err := types.Encode(typ.ID(), pgtype.BinaryFormatCode, value, nil); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s %s: got %x, want %x (%v)", typ, text, got, want, err)
	}
}

func TestValues(t *testing.T) {
	india, _ := calendar.Zone("Asia/Kolkata")
	at := func(year int) time.Time { return time.Date(year, 3, 1, 7, 10, 0, 500_000_000, time.UTC) }
	for _, c := range []struct {
		typ    Type
		values *columnar.Buffer
		want   string
	}{
		{Type{Base: Boolean}, column(columnar.Bool, true), "t"},
		{Type{Base: Bigint}, column(columnar.Int64, math.MinInt64), "-9223372036854775808"},
		{Type{Base: Double}, column(columnar.Float64, 1e15), "1e+15"},
		{Type{Base: Double}, column(columnar.Float64, 0.0001), "0.0001"},
		{Type{Base: Double}, column(columnar.Float64, math.Inf(-1)), "-Infinity"},
		{Type{Base: Numeric}, column(columnar.Float64, 1.5e20), "150000000000000000000"},
		{Type{Base: Numeric}, column(columnar.Float64, math.NaN()), "NaN"},
		{Type{Base: Text}, column(columnar.String, "é"), "é"},
		{Type{Base: Bytea}, column(columnar.Bytes, "\x00a"), `\x0061`},
		{Type{Base: JSONB}, column(columnar.JSON, `{"a":1}`), `{"a":1}`},
		{Type{Base: Date}, column(columnar.Date, -int(columnar.MillisPerDay)), "1969-12-31"},
		{Type{Base: Timestamptz}, column(columnar.Timestamp, at(2026)), "2026-03-01 12:40:00.5+05:30"},
		{Type{Base: Timestamptz}, column(columnar.Timestamp, at(0)), "0001-03-01 13:03:28.5+05:53:28 BC"},
		{Type{Base: Timestamp}, column(columnar.Timestamp, at(2026)), "2026-03-01 12:40:00.5"},
		{Type{Base: Interval}, column(columnar.Int64, 0), "00:00:00"},
		{Type{Base: Interval}, column(columnar.Int64, 24*time.Hour), "1 day"},
		{Type{Base: Interval}, column(columnar.Int64, -25*time.Hour-time.Millisecond), "-1 days -01:00:00.001"},
		{Type{Base: Interval, Hours: true}, column(columnar.Int64, 125*time.Hour), "125:00:00"},
		{Type{Base: Text, Array: true}, texts("a", "", nil, "null", `b, "c\`), `{a,"",NULL,"null","b, \"c\\"}`},
	} {
		if got := string(c.typ.Text(c.values.Array(), india)(nil, 0)); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
		if c.typ.Base != Numeric {
			checkBinary(t, c.typ, c.values, india)
		}
	}
}

// Numerics have several binary forms, so this compares what pgx reads.
func TestBinaryNumerics(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range 2000 {
		values := columnar.NewBuffer(columnar.Type{Kind: columnar.Decimal, Scale: uint8(random.IntN(19))}, 1)
		digits := random.IntN(18)
		values.AppendInt64((random.Int64N(2*columnar.PowersOfTen[digits]) - columnar.PowersOfTen[digits] + 1) * columnar.PowersOfTen[random.IntN(18-digits)])
		typ := Of(values.Type)
		want := string(typ.Text(values.Array(), nil)(nil, 0))
		got, err := typ.TextOf(typ.Binary(values.Array(), nil)(nil, 0), true)
		if err != nil || got != want && values.I64[0] != 0 {
			t.Fatalf("got %s (%v), want %s", got, err, want)
		}
	}
}

func FuzzBinaryParameter(f *testing.F) {
	list := texts("a", nil, "}")
	f.Add(uint8(4), true, Of(list.Type).Binary(list.Array(), nil)(nil, 0))
	f.Add(uint8(1), true, []byte("\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x14\x7f\xff\xff\xff\x00\x00\x00\x01"))
	for i := range parameterTypes {
		f.Add(uint8(i), false, make([]byte, 8))
	}
	f.Fuzz(func(t *testing.T, index uint8, array bool, value []byte) {
		typ := Type{Base: parameterTypes[int(index)%len(parameterTypes)], Array: array}
		if text, err := typ.TextOf(value, true); err == nil && bytes.IndexByte([]byte(text), 0) >= 0 {
			t.Errorf("the text of %x has a zero byte", value)
		}
	})
}
