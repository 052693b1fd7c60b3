package codec

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestJSONMaps(t *testing.T) {
	const schema = `m: {"*": int64}, deep: {"*": {on: bool, in: {"*": [string]}}}`
	for _, test := range []struct{ value, want string }{
		{`{"m": { "b" : 1, "a\n":2, "":3, "b":4 }}`, `{"m":{"":3,"a\n":2,"b":1},"deep":null}`},
		{`{"m":{ },"deep":{"z":{"on":true,"in":{"y":["1"],"x":[]}},"a":{"on":false}}}`,
			`{"m":{},"deep":{"a":{"on":false,"in":null},"z":{"on":true,"in":{"x":[],"y":["1"]}}}}`},
		{`{"m":{"a":1,"b":null}}`, `!field m: key "b": null; declare it int64|null`},
		{`{"m":[]}`, `!field m: [] is not an object`},
		{`{"m":{"a":1 "b":2}}`, "!field m: expected , or } after a value"},
		{`{"m":{"a":1,}}`, "!field m: expected a quoted key"},
		{`{"m":{"a":`, `!field m: key "a": the document ends too early`},
	} {
		d := newJSONDecoder(schemaOf(t, schema), nil, timeReader{})
		got := ""
		if err := d.Decode([]byte(test.value)); err != nil {
			got = "!" + err.Error()
		} else {
			got = encodeAll(t, newJSONEncoder(d.Schema), d.Flush())[0]
		}
		if !strings.HasPrefix(got, test.want) {
			t.Errorf("%s: %s, want %s", test.value, got, test.want)
		}
	}
}

// Maps come out of json and csv as Go's maps hold them, whatever the rows before and those that failed.
func TestMapsRoundTrip(t *testing.T) {
	rng := random(t)
	schema := schemaOf(t, `m: {"*": {on: bool|null, ns: [int64]}}, n: int64`)
	d, e := newJSONDecoder(schema, nil, timeReader{}), newJSONEncoder(schema)
	csv := csvOptions{csvSyntax: csvSyntax{delimiter: ',', quotes: true}}
	table, toTable := newCSVDecoder(schema, nil, csv), newCSVEncoder(schema, csv)
	var want []string
	for i := range 1000 {
		var written, sorted []string
		first := map[int]string{}
		for range rng.IntN(6) {
			key := rng.IntN(6)
			entry := fmt.Sprintf(`"k%d":{"on":%s,"ns":%s}`, key, []string{"true", "false", "null"}[rng.IntN(3)],
				randomList(rng, func() string { return fmt.Sprint(rng.IntN(9)) }))
			written, first[key] = append(written, entry), cmp.Or(first[key], entry)
		}
		for _, key := range slices.Sorted(maps.Keys(first)) {
			sorted = append(sorted, first[key])
		}
		row := fmt.Sprintf(`{"m":{%s},"n":%d}`, strings.Join(written, ","), i)
		if rng.IntN(3) == 0 && d.Decode([]byte(row[:rng.IntN(len(row))])) == nil {
			t.Fatalf("a part of %s is taken", row)
		}
		if err := d.Decode([]byte(row)); err != nil {
			t.Fatalf("%s: %v", row, err)
		}
		want = append(want, fmt.Sprintf(`{"m":{%s},"n":%d}`, strings.Join(sorted, ","), i))
	}
	batch := d.Flush()
	if got := encodeAll(t, e, batch); !slices.Equal(got, want) {
		t.Fatal("json changed the rows")
	}
	for _, line := range encodeAll(t, toTable, batch) {
		if err := table.Decode([]byte(line)); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	if got := encodeAll(t, e, table.Flush()); !slices.Equal(got, want) {
		t.Fatal("csv changed the rows")
	}
}

func TestDecodingMapsAllocatesNothing(t *testing.T) {
	d := newJSONDecoder(schemaOf(t, `m: {"*": {on: bool, ns: [int64]}}`), nil, timeReader{})
	row := []byte(`{"m":{"b":{"on":true,"ns":[1]},"a":{"on":false}}}`)
	decode := func() {
		if err := d.Decode(row); err != nil {
			t.Fatal(err)
		}
	}
	for range 1000 {
		decode()
	}
	d.Flush()
	if n := testing.AllocsPerRun(100, decode); n > 0 {
		t.Errorf("%v allocations a row", n)
	}
}
