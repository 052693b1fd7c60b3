package postgres

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func TestValues(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Skip(err)
	}
	for _, c := range []struct {
		oid             uint32
		typ, text, want string // want is a value, or a part of an error
	}{
		{pg.Numeric, "int64", "12.000", "12"},
		{pg.Numeric, "int64", "12.5", "not a value of int64"},
		{pg.Numeric, "int64", "9223372036854775808", "not a value of int64"},
		{pg.Numeric, "decimal(2)", "-0.050000000000000000000000", "-0.05"},
		{pg.Numeric, "decimal(2)", "0.050000000000000000000001", "not a value of decimal(2)"},
		{pg.Numeric, "decimal(2)", "Infinity", "not a number"},
		{pg.Float8, "float64", "1e-320", "1e-320"},
		{pg.Float8, "float64", "NaN", "NaN"},
		{pg.Timestamp, "timestamp", "2026-10-25 02:30:00", "2026-10-25T00:30:00Z"},
		{pg.Timestamp, "timestamp", "2026-03-29 02:30:00", "clocks skip"},
		{pg.Timestamptz, "timestamp", "-infinity", "years 1 to 9999"},
		{pg.Date, "timestamp", "0001-01-01 BC", "years 1 to 9999"},
		{pg.JSON, "json", strings.Repeat("[", 2000) + strings.Repeat("]", 2000), "at most 1024 levels"},
		{pg.JSONB, "[int64]", `{"a": 1}`, "field list"},
		{pg.Bytea, "bytes", `\000`, "hexadecimal"},
		{pg.Text, "string", "\xff", "not UTF-8"},
		{pg.JSON, "json", "\"\xff\"", "not JSON"},
		{pg.Char, "string", " paid   ", " paid"},
		{pg.Varchar, "string", "paid ", "paid "},
		{pg.Numeric, "decimal(2)", "-1.005", "more decimal places"},
		{pg.Numeric, "decimal(2)", "10000000000000000.00", "16 digits before the point; declare the column with fewer decimal places"},
		{pg.Numeric, "decimal(2)", "1000000000000000000", "of any decimal; declare the column as string"},
	} {
		p, b := capture.NewParser(spec.Value{Zone: berlin}), columnar.NewBuffer(column(t, "", c.typ).Type, 0)
		if err := (&fieldParser{field: field{Column: pg.Column{Type: c.oid}, key: true}}).Append(p, b, []byte(c.text)); err != nil {
			if !strings.Contains(err.Error(), c.want) || b.Len() > 0 {
				t.Errorf("%.40s as %s: %v; want %s", c.text, c.typ, err, c.want)
			}
		} else if got := b.Array().ValueStr(0); got != c.want {
			t.Errorf("%.40s as %s: got %s, want %s", c.text, c.typ, got, c.want)
		}
	}
}

// compareWithPgx reads what pgx prints for the parts of a text between bars, and the text itself as any type.
func compareWithPgx(t *testing.T, text string) {
	p := capture.NewParser(spec.Value{})
	for _, typ := range append([]string{"[int64]", "[string]", "[timestamp]", "[{a: int64}]"}, columnar.TypeNames...) {
		typ := column(t, "", typ).Type
		b, f := columnar.NewBuffer(typ, 0), field{Column: pg.Column{Array: typ.Kind == columnar.List && typ.Elem.Plain()}}
		if err := (&fieldParser{field: f}).Append(p, b, []byte(text)); (err == nil) != (b.Len() == 1) {
			t.Fatalf("%q as %s: %v, and %d values", text, typ, err, b.Len())
		}
	}
	if !utf8.ValidString(text) {
		return
	}
	want := strings.Split(text, "|")
	printed, err := pgtype.NewMap().Encode(pgtype.TextArrayOID, pgtype.TextFormatCode, want, nil)
	b := columnar.NewBuffer(column(t, "", "[string]").Type, 0)
	if err == nil {
		err = (&fieldParser{field: field{Column: pg.Column{Array: true}}}).Append(p, b, printed)
	}
	if err != nil {
		t.Fatalf("%s: %v", printed, err)
	}
	var got []string
	for elements, i := columnar.Elements(b.Array().(*array.List))[0], 0; i < elements.Len(); i++ {
		got = append(got, elements.ValueStr(i))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%s: got %q, want %q", printed, got, want)
	}
}

var valuePieces = []string{"{", "}", ",", `"`, `\`, "|", " ", "NULL", "1", "-", ".", "e", "é", `\x`, "2026-01-31", " 10:00:00", "[", "]"}

func FuzzValues(f *testing.F) {
	for _, piece := range valuePieces {
		f.Add("{" + piece + "}")
	}
	f.Fuzz(compareWithPgx)
}

func TestRandomValues(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range testseed.Size(500, 20_000) {
		var text strings.Builder
		for range random.IntN(7) {
			text.WriteString(valuePieces[random.IntN(len(valuePieces))])
		}
		compareWithPgx(t, text.String())
		compareWithPgx(t, "{"+text.String()+"}")
	}
}
