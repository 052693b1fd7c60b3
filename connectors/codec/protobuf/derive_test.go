package protobuf

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/schemas/protoschema"
	"github.com/millrace/millrace/operators/columnar"
)

func TestDerivedSchemaHoldsEveryType(t *testing.T) {
	const schema = "{b: bool, i: int64|null, f: float64, d: decimal(2), s: string, y: bytes, t: timestamp(us), j: json, " +
		"o: {O: int64|null, o: {x: string|null}}, l: [decimal(1)], ll: [[int64]], lo: [{a: string, l: [bool]}], google: {_: int64}}"
	for _, row := range []string{
		`{"b":true,"i":0,"f":1.5,"d":-12.30,"s":"ü","y":"/w==","t":"2026-01-31T10:00:00.000001Z","j":{"a":[1]},"o":{"O":1,"o":{"x":""}},"l":[0.0,1.5],"ll":[[],[1,2]],"lo":[{"a":"","l":[]},{"a":"x","l":[false]}],"google":{"_":1}}`,
		`{"b":false,"i":null,"f":0,"d":0.00,"s":"","y":"","t":"1970-01-01T00:00:00Z","j":0,"o":null,"l":[],"ll":[],"lo":[],"google":{"_":0}}`,
	} {
		d, m := written(t, schema, row)
		check(t, "row", rowOf(d, m.Value), row)
	}
}

func TestDerivedVersionsKeepFieldNumbers(t *testing.T) {
	tp := newTopic(t)
	var earlier []*codec.Schema
	for _, c := range []struct{ columns, want string }{
		{"{a: int64, o: {x: bool, y: bool}}", "message TValue { int64 a = 1; .TValue.O o = 2; message O { bool x = 1; bool y = 2; } }"},
		{"{b: string|null, o: {y: bool}, a: int64}", "message TValue { optional string b = 3; .TValue.O o = 2; int64 a = 1; message O { bool y = 2; reserved 1; } }"},
		{"{c: bool}", "message TValue { bool c = 4; reserved 1; reserved 2; reserved 3; message O { reserved 1; reserved 2; } }"},
		{"{o: {z: bool, x: bool}}", "message TValue { .TValue.O o = 2; reserved 1; reserved 3; reserved 4; message O { bool z = 3; bool x = 1; reserved 2; } }"},
	} {
		for range 2 { // a second run registers nothing
			must(tp.openEncoder(must(columnar.ParseSchema(c.columns)), nil))
		}
		s := must(tp.registry.Version(t.Context(), "t-value", codec.Latest))
		if got := strings.Join(strings.Fields(s.Text), " "); got != `syntax = "proto3"; `+c.want || s.Version != len(earlier)+1 {
			t.Errorf("%s: version %d is\n%s", c.columns, s.Version, got)
		}
		for _, old := range earlier {
			if faults := must(protoschema.Parse(s.Text, nil)).CanRead(must(protoschema.Parse(old.Text, nil))); faults != nil {
				t.Errorf("%s: %v", c.columns, faults)
			}
		}
		earlier = append(earlier, s)
	}
}

func TestDeriveContinuesAnotherProducersMessage(t *testing.T) {
	tp := newTopic(t)
	tp.add("package shop; message Order { int32 id = 18998; reserved 18999, 20000 to 20005; }")
	must(tp.openEncoder(must(columnar.ParseSchema("{note: string, id: int64}")), nil))
	s := must(tp.registry.Version(t.Context(), "t-value", 2))
	check(t, "text", strings.Join(strings.Fields(s.Text), " "), "package shop; message Order { string note = 20006; int64 id = 18998; }")
}

func TestNamesAreCheckedWithoutARegistry(t *testing.T) {
	for _, c := range []struct{ a, b, message, want string }{
		{"a", "b = 1; }", "", `"b = 1; }" cannot be the name of a field`},
		{"a_b", "aB", "", "JSON name"},
		{"a", "b", "a b", "is no name"},
	} {
		schema := must(columnar.NewSchema(columnar.Column{Name: c.a, Type: columnar.Type{Kind: columnar.Bool}}, columnar.Column{Name: c.b, Type: columnar.Type{Kind: columnar.Bool}}))
		_, err := newTopic(t).openEncoder(schema, map[string]any{"message": c.message})
		check(t, c, text(err), c.want)
	}
}
