package codec

import (
	"testing"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// A null object was written back as an object of nulls.
func TestNullObjectsRoundTrip(t *testing.T) {
	schema, err := columnar.ParseSchema("a: {b: {x: int64|null}, y: int64|null, c: {z: [int64]}}, d: {id: int64, e: {x: int64|null}}, f: {g: {x: int64|null}}")
	if err != nil {
		t.Fatal(err)
	}
	format, _ := Lookup("json")
	for _, line := range []string{
		`{"a":null,"d":{"id":1,"e":null},"f":null}`,
		`{"a":{"b":null,"y":1,"c":null},"d":{"id":1,"e":{"x":2}},"f":{"g":{"x":3}}}`,
		`{"a":{"b":{"x":1},"y":null,"c":null},"d":{"id":1,"e":null},"f":null}`,
		`{"a":{"b":null,"y":null,"c":{"z":[]}},"d":{"id":1,"e":null},"f":{"g":{"x":3}}}`,
	} {
		d, err := format.NewDecoder(schema, nil, spec.Config{})
		if err == nil {
			err = d.Decode([]byte(line))
		}
		if err != nil {
			t.Fatal(err)
		}
		if got, err := newJSONEncoder(schema).Encode(nil, d.Flush(), 0); err != nil || string(got) != line {
			t.Errorf("read %s\nwrote %s, %v", line, got, err)
		}
	}
}
