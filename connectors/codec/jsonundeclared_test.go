package codec

import (
	"bytes"
	stdjson "encoding/json"
	"maps"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
)

const keepingSchema = `j: json|null, "*": json`

// compareKept checks that a row keeps the members that encoding/json finds, and that the declared one leaves once.
func compareKept(t *testing.T, schema *columnar.Schema, value []byte) {
	d := newJSONDecoder(schema, nil, timeReader{})
	var want, got map[string]stdjson.RawMessage
	valid := stdjson.Unmarshal(value, &want) == nil && want != nil && utf8.Valid(value)
	if err := d.Decode(value); err != nil {
		if valid && len(value) < jsonscan.MaxDepth {
			t.Fatalf("%s: %v", value, err)
		}
		return
	}
	b := d.Flush()
	out, err := newJSONEncoder(schema).Encode(nil, b, 0)
	if err != nil || stdjson.Unmarshal(out, &got) != nil || bytes.Contains(out, []byte("\n")) {
		t.Fatalf("%s gives %s, %v", value, out, err)
	}
	var kept map[string]stdjson.RawMessage
	if err := stdjson.Unmarshal([]byte(b.Cols[1].ValueStr(0)), &kept); err != nil || kept["j"] != nil {
		t.Fatalf("%s keeps %s, %v", value, b.Cols[1].ValueStr(0), err)
	}
	delete(want, "j") // its first occurrence counts here, and its last one there
	delete(got, "j")
	sameText := func(a, b stdjson.RawMessage) bool {
		var x, y bytes.Buffer
		return stdjson.Compact(&x, a) == nil && stdjson.Compact(&y, b) == nil && x.String() == y.String()
	}
	if valid && !maps.EqualFunc(want, got, sameText) {
		t.Fatalf("%s gives %s", value, out)
	}
}

func TestUndeclaredMembersAreChecked(t *testing.T) {
	d := newJSONDecoder(schemaOf(t, `u: {"*": json, a: int64}`), nil, timeReader{})
	if err := d.Decode([]byte(`{"u":{"x":1,"a":1,"y":tru}}`)); err == nil || !strings.Contains(err.Error(), "u.y") {
		t.Errorf("got %v", err)
	}
	if err := d.Decode([]byte(`{"u":{"z":1,"a":2}}`)); err != nil {
		t.Fatal(err)
	}
	if got := rowsOf(d.Flush()); len(got) != 1 || got[0] != `"{\"z\":1}" 2` {
		t.Errorf("after a failed row: %v", got)
	}
}

func TestOnlyAnObjectIsWrittenInline(t *testing.T) {
	d := newJSONDecoder(schemaOf(t, `j: json`), nil, timeReader{})
	if err := d.Decode([]byte(`{"j":[1]}`)); err != nil {
		t.Fatal(err)
	}
	out, err := newJSONEncoder(schemaOf(t, `"*": json`)).Encode(nil, d.Flush(), 0)
	if len(out) > 0 || err == nil || !strings.Contains(err.Error(), "not a JSON object") {
		t.Errorf("got %s, %v", out, err)
	}
}

func TestUndeclaredMembersDoNotAllocate(t *testing.T) {
	schema := schemaOf(t, `id: int64, u: {a: int64, "*": json}, l: [{a: int64, "*": json}], "*": json`)
	value := []byte("{\"\\u0078\":[1,\n2],\"id\":1,\"u\":{\"a\":1,\"b\":\"c\"},\"l\":[{\"b\":1,\"a\":2}],\"y\":null}")
	d, e := newJSONDecoder(schema, nil, timeReader{}), newJSONEncoder(schema)
	var out []byte
	const rows = 1000
	allocs := testing.AllocsPerRun(5, func() {
		for range rows {
			if err := d.Decode(value); err != nil {
				t.Fatal(err)
			}
		}
		b := d.Flush()
		for row := range int32(rows) {
			out, _ = e.Encode(out[:0], b, row)
		}
	})
	if want := `{"id":1,"u":{"a":1,"b":"c"},"l":[{"a":2,"b":1}],"\u0078":[1,2],"y":null}`; string(out) != want || allocs > rows/10 {
		t.Errorf("%v allocations for %d rows such as %s", allocs, rows, out)
	}
}
