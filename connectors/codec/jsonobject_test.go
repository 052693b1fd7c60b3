package codec

import (
	stdjson "encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestJSONObjects(t *testing.T) {
	const schema = "n: int64, user: {id: int64, home: {city: string|null}}, user.x: string|null"
	for _, test := range []struct{ value, want string }{
		{`{"n":1,"user":{"id":2,"home":{"city":"x"}}}`, `1 2 "x" null`},
		{`{"user":{"home":{"zip":5},"id":2},"user.x":"flat","user.id":7,"n":1}`, `1 2 null "flat"`},
		{`{"n":1,"user":{"id":2,"home":null}}`, `1 2 null null`},
		{`{"n":1,"user":{"id":2},"user":{"id":3,"home":{"city":"x"}}}`, `1 2 null null`},
		{`{"n":1}`, "!field user.id is missing; declare it int64|null"},
		{`{"n":1,"user":null}`, "!field user.id is missing"},
		{`{"n":1,"user":5}`, `!field user: 5 is not an object`},
		{`{"n":1,"user":{"id":2,"home":[]}}`, `!field user.home: [] is not an object`},
		{`{"n":1,"user":{"id":"x"}}`, "!field user.id: "},
		{`{"n":1,"user":{"id":2}`, "!byte 22: the document ends too early"},
		{`{"n":1,"user":{"id":2]}`, "!byte 21: expected , or } after a value"},
	} {
		d := newJSONDecoder(schemaOf(t, schema), nil, timeReader{})
		got := ""
		if err := d.Decode([]byte(test.value)); err != nil {
			got = "!" + err.Error()
		} else {
			got = rowsOf(d.Flush())[0]
		}
		if !strings.HasPrefix(got, test.want) {
			t.Errorf("%s: %s, want %s", test.value, got, test.want)
		}
	}
}

// TestJSONObjectsAreColumns: rows with objects decode to what the same rows do whose
// members are fields of their own, in any order of layouts.
func TestJSONObjectsAreColumns(t *testing.T) {
	rng := random(t)
	nestedSchema := schemaOf(t, "n: int64, a: {i: int64|null, b: {s: string|null, t: timestamp(ms)|null}}, c: {i: int64|null}")
	flatSchema := schemaOf(t, "n: int64, a.i: int64|null, a.b.s: string|null, a.b.t: timestamp(ms)|null, c.i: int64|null")
	for _, want := range [][]string{nil, {"n", "a.b.s", "c.i"}, {"c.i"}} {
		nested := newJSONDecoder(nestedSchema, want, timeReader{})
		flat := newJSONDecoder(flatSchema, want, timeReader{})
		var last []byte
		for range testseed.Size(500, 3000) {
			if last == nil || rng.IntN(2) == 0 {
				last = nil
				last = randomObject(rng, last, "", []string{"n", "a", "c", "x"})
			}
			var object map[string]any
			if err := stdjson.Unmarshal(last, &object); err != nil {
				t.Fatal(err)
			}
			fields, _ := stdjson.Marshal(flatten(map[string]any{}, "", object))
			if errNested, errFlat := nested.Decode(last), flat.Decode(fields); errNested != nil || errFlat != nil {
				t.Fatalf("%s: %v; %s: %v", last, errNested, fields, errFlat)
			}
		}
		if !slices.Equal(rowsOf(nested.Flush()), rowsOf(flat.Flush())) {
			t.Errorf("columns %v differ from those of rows without objects", want)
		}
	}
}

// randomObject writes members in random order; all but n can be absent or null.
func randomObject(rng *rand.Rand, dst []byte, path string, names []string) []byte {
	rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	dst = append(dst, '{')
	for _, name := range names {
		if name != "n" && rng.IntN(4) == 0 {
			continue
		}
		if dst[len(dst)-1] != '{' {
			dst = append(dst, ", "[:1+rng.IntN(2)]...)
		}
		dst = fmt.Appendf(dst, "%q:", name)
		switch path += "." + name; {
		case name != "n" && rng.IntN(6) == 0:
			dst = append(dst, "null"...)
		case path == ".a":
			dst = randomObject(rng, dst, path, []string{"i", "b", "x"})
		case path == ".a.b":
			dst = randomObject(rng, dst, path, []string{"s", "t", "x"})
		case path == ".c":
			dst = randomObject(rng, dst, path, []string{"i"})
		case name == "s":
			dst = fmt.Appendf(dst, "%q", "text"[:rng.IntN(5)])
		default:
			dst = fmt.Append(dst, 1_700_000_000_000+rng.IntN(1000))
		}
		path = strings.TrimSuffix(path, "."+name)
	}
	return append(dst, '}')
}

// flatten makes fields of the members of objects.
func flatten(into map[string]any, prefix string, object map[string]any) map[string]any {
	for name, v := range object {
		if inner, ok := v.(map[string]any); ok {
			flatten(into, prefix+name+".", inner)
		} else {
			into[prefix+name] = v
		}
	}
	return into
}

func TestJSONEncodeObjects(t *testing.T) {
	schema := schemaOf(t, "user: {id: int64}, n: int64, user: {home: {city: string}}, user.x: int64, user: {home: {zip: int64|null}}")
	b := batchOf(schema, []any{1, 2, "x", 3, nil})
	want := `{"user":{"id":1,"home":{"city":"x","zip":null}},"n":2,"user.x":3}`
	if got := encodeAll(t, newJSONEncoder(schema), b); got[0] != want {
		t.Errorf("%s, want %s", got[0], want)
	}
}
