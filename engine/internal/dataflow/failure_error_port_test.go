package dataflow

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// TestErrorRowOfPrunedColumns: a row that fails downstream of an exchange lacks the columns
// that nobody reads.
func TestErrorRowOfPrunedColumns(t *testing.T) {
	schema := schemaOf(
		columnar.Column{Name: "key", Type: columnar.Type{Kind: columnar.String}},
		columnar.Column{Name: "value", Type: columnar.Type{Kind: columnar.Int64}},
		timesSchema.Columns[0],
	)
	c := columnar.NewBuffer(schema.Columns[1].Type, 1)
	c.AppendInt64(7)
	b := &columnar.Batch{Schema: schema, Rows: 1, Cols: []arrow.Array{nil, c.Array(), nil}}
	if got := string(rowJSON(b, 0)); got != `{"value":7}` {
		t.Error(got)
	}
}

// A redrive decodes an error row as a record, so the row has its undeclared members inline.
func TestErrorRowOfUndeclaredMembers(t *testing.T) {
	schema := schemaOf(
		columnar.Column{Name: "*", Type: columnar.Type{Kind: columnar.JSON, Undeclared: true}},
		columnar.Column{Name: "email", Type: columnar.Type{Kind: columnar.String}},
	)
	b := &columnar.Batch{Schema: schema, Rows: 1}
	for i, text := range []string{`{"email":"a@b","n":1.10}`, "***"} {
		c := columnar.NewBuffer(schema.Columns[i].Type, 1)
		c.AppendString(text)
		b.Cols = append(b.Cols, c.Array())
	}
	if got := string(rowJSON(b, 0)); got != `{"n":1.10,"email":"***"}` {
		t.Error(got)
	}
}

// The keys of late rows are hashes of this notation, which is that of encoding/json.
func TestErrorRowHasTheLibrarysNotation(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	pieces := []string{"a", " ", "<", ">", "&", `"`, `\`, "\b", "\n", "\x00", "\x7f", "é", "\u2028", "\u2029", "\ufffd", "\xff"}
	documents := []string{`{"a": "<b>"}`, "[1,\n2.50]", "null", "", "{broken"}
	floats := []float64{0, math.Copysign(0, -1), 1e-7, 1e-6, 1e21, math.NaN(), math.Inf(1), math.Inf(-1)}
	var encoder rowEncoder
	for range testseed.Size(5000, 100000) {
		n, text := int64(r.Uint64())>>r.IntN(64), ""
		for range r.IntN(4) {
			text += pieces[r.IntN(len(pieces))]
		}
		kinds := []columnar.Kind{columnar.Int64, columnar.Decimal, columnar.Timestamp, columnar.Float64, columnar.String, columnar.Bytes, columnar.JSON}
		typ := columnar.Type{Kind: kinds[r.IntN(len(kinds))], Nullable: true}
		if typ.Kind == columnar.Decimal {
			typ.Scale = uint8(r.IntN(10))
		}
		c := columnar.NewBuffer(typ, 1)
		var value any
		switch kind := typ.Kind; {
		case r.IntN(20) == 0:
			c.AppendNull()
		case kind == columnar.Int64:
			c.AppendInt64(n)
			value = n
		case kind == columnar.Decimal:
			c.AppendInt64(n)
			value = json.Number(columnar.AppendDecimal(nil, n, typ.Scale))
		case kind == columnar.Timestamp:
			c.AppendInt64(n)
			value = time.UnixMicro(n).UTC().Format(time.RFC3339Nano)
		case kind == columnar.Float64:
			x := []float64{floats[r.IntN(len(floats))], math.Float64frombits(r.Uint64()), float64(n) / 1000}[r.IntN(3)]
			c.AppendFloat64(x)
			if value = x; math.IsNaN(x) || math.IsInf(x, 0) {
				value = fmt.Sprint(x)
			}
		case kind == columnar.String:
			c.AppendString(text)
			value = text
		case kind == columnar.Bytes:
			c.AppendString(text)
			value = []byte(text)
		default:
			document := documents[r.IntN(len(documents))]
			c.AppendString(document)
			if value = document; json.Valid([]byte(document)) {
				value = json.RawMessage(document)
			}
		}
		b := &columnar.Batch{Schema: schemaOf(columnar.Column{Name: "a<b", Type: typ}), Rows: 1, Cols: []arrow.Array{c.Array()}}
		want, err := json.Marshal(map[string]any{"a<b": value})
		if got := encoder.encode(b, 0); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%s: %s, want %s (%v)", typ, got, want, err)
		}
	}
}

// A sink's encoder writes this object as null.
func TestErrorRowSpellsOutAnObjectOfNulls(t *testing.T) {
	typ := columnar.Type{Kind: columnar.Int64, Nullable: true}
	c := columnar.NewBuffer(typ, 1)
	c.AppendNull()
	b := &columnar.Batch{Schema: schemaOf(columnar.Member(typ, "o", "a")), Rows: 1, Cols: []arrow.Array{c.Array()}}
	if got := string(rowJSON(b, 0)); got != `{"o":{"a":null}}` {
		t.Error(got)
	}
}
