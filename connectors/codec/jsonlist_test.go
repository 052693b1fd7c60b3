package codec

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestJSONLists(t *testing.T) {
	const schema = "n: int64|null, tags: [string], items: [{sku: string, size: {x: int64|null}}]"
	for _, test := range []struct{ value, want string }{
		{`{"n":1,"tags":["a","b"],"items":[{"sku":"x","size":{"x":2}}, {"size":null,"sku":"y","z":[]} ]}`,
			`{"n":1,"tags":["a","b"],"items":[{"sku":"x","size":{"x":2}},{"sku":"y","size":null}]}`},
		{`{"tags":[ ],"items":null}`, `{"n":null,"tags":[],"items":null}`},
		{`{}`, `{"n":null,"tags":null,"items":null}`},
		{`{"tags":["a",null]}`, "!field tags: element 2: null; declare it string|null"},
		{`{"tags":"a"}`, `!field tags: "a" is not a list`},
		{`{"tags":["a" "b"]}`, `!field tags: expected , or ] after an element`},
		{`{"tags":["a",]}`, "!field tags: element 2: "},
		{`{"tags":["a"`, "!field tags: the document ends too early"},
		{`{"tags":[`, "!field tags: element 1: the document ends too early"},
		{`{"items":[{"sku":"a"},{"sky":"b"}]}`, "!field items: element 2: field sku is missing"},
		{`{"items":[{"sku":"a"},5]}`, `!field items: element 2: 5 is not an object`},
		{`{"items":[{"sku":"a"},null]}`, "!field items: element 2: field sku is missing"},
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

// TestListsRoundTrip: lists come out of json and csv as they went in, whatever the rows
// before and those that failed.
func TestListsRoundTrip(t *testing.T) {
	rng := random(t)
	schema := schemaOf(t, "n: int64, items: [{sku: string, qty: int64|null, at: {day: timestamp|null}, marks: [int64]}], tags: [string|null], sums: [decimal(2)]")
	d, e := newJSONDecoder(schema, nil, timeReader{}), newJSONEncoder(schema)
	csv := csvOptions{csvSyntax: csvSyntax{delimiter: ',', quotes: true}}
	table, toTable := newCSVDecoder(schema, nil, csv), newCSVEncoder(schema, csvOptions{csvSyntax: csvSyntax{delimiter: ','}})
	var want []string
	for i := range testseed.Size(500, 3000) {
		row := fmt.Sprintf(`{"n":%d,"items":%s,"tags":%s,"sums":%s}`, i, randomItems(rng),
			randomList(rng, func() string { return []string{`"a"`, `"b,\"c"`, `""`, "null"}[rng.IntN(4)] }),
			randomList(rng, func() string { return fmt.Sprintf("%d.%02d", rng.IntN(9), rng.IntN(100)) }))
		if rng.IntN(5) == 0 {
			if err := d.Decode([]byte(row[:rng.IntN(len(row))])); err == nil {
				t.Fatalf("a part of %s is taken", row)
			}
		}
		if err := d.Decode([]byte(row)); err != nil {
			t.Fatalf("%s: %v", row, err)
		}
		want = append(want, row)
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

func randomList(rng *rand.Rand, element func() string) string {
	if rng.IntN(5) == 0 {
		return "null"
	}
	elements := make([]string, rng.IntN(4))
	for i := range elements {
		elements[i] = element()
	}
	return "[" + strings.Join(elements, ",") + "]"
}

func randomItems(rng *rand.Rand) string {
	return randomList(rng, func() string {
		return fmt.Sprintf(`{"sku":"%d","qty":%s,"at":%s,"marks":%s}`, rng.IntN(100),
			[]string{"null", "1", "-20"}[rng.IntN(3)], []string{"null", `{"day":"2026-01-31T00:00:00Z"}`}[rng.IntN(2)],
			randomList(rng, func() string { return fmt.Sprint(rng.IntN(1000)) }))
	})
}
