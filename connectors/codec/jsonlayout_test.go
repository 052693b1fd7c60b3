package codec

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/text/jsonscan"
)

// TestJSONLayoutsMix: rows of changing layouts, with bad ones between, come out
// as if each were alone, whatever the batch borders.
func TestJSONLayoutsMix(t *testing.T) {
	rng := random(t)
	schema := schemaOf(t, wideSchema)
	mixed := newJSONDecoder(schema, nil, timeReader{})
	var got, want []string
	for range testseed.Size(1500, 5000) {
		value := randomDocument(rng)
		if rng.IntN(2) == 0 {
			value = []byte(jsonSeeds[rng.IntN(2)])
		}
		alone := newJSONDecoder(schema, nil, timeReader{})
		if rng.IntN(4) == 0 {
			value[rng.IntN(len(value))] = `{}[]",: \`[rng.IntN(9)]
		}
		if got, want := withoutHint(mixed.Decode(value)), withoutHint(alone.Decode(value)); got != want {
			t.Fatalf("%q: %s, but alone %s", value, got, want)
		}
		want = append(want, rowsOf(alone.Flush())...)
		if rng.IntN(20) == 0 {
			got = append(got, rowsOf(mixed.Flush())...)
		}
	}
	got = append(got, rowsOf(mixed.Flush())...)
	if !slices.Equal(got, want) {
		t.Fatal("rows differ from those decoded alone")
	}
}

// withoutHint returns the text of an error, without the part that depends on earlier rows.
func withoutHint(err error) string {
	if text := fmt.Sprint(err); !strings.Contains(text, "is missing") && !strings.Contains(text, "none of the columns") {
		return text
	}
	return "missing"
}

// TestSkippedValues: a value that no column wants ends where jsonscan.SkipValue ends it.
func TestSkippedValues(t *testing.T) {
	d := newJSONDecoder(schemaOf(t, "n: int64|null"), nil, timeReader{})
	for _, value := range []string{`true`, `false`, `null`, `12`, `-1.5e+3`, `1767225600000`, `"a"`, `[1]`} {
		for at := range len(value) + 1 {
			for c := range 256 {
				for _, rest := range []string{`}`, `,"n":1234567}`} {
					row := slices.Concat([]byte(`{"x":`+value[:at]), []byte{byte(c)}, []byte(value[at:]+rest))
					end, err := jsonscan.SkipValue(row, jsonscan.SkipSpace(row, len(`{"x":`)))
					if want := err == nil && string(row[jsonscan.SkipSpace(row, end):]) == rest; (d.Decode(row) == nil) != want {
						t.Fatalf("%q: taken is %v", row, !want)
					}
				}
			}
		}
	}
}

// variedRow has optional fields in any order, also in its object and its list.
func variedRow(rng *rand.Rand, comma, colon string) []byte {
	object := func(members ...string) string {
		rng.Shuffle(len(members), reflect.Swapper(members))
		return "{" + strings.ReplaceAll(strings.Join(members[rng.IntN(2):], comma), "=", colon) + "}"
	}
	item := func() string { return object(`"sku"="a"`, `"qty"=2`, `"price"=19.9`, `"weight"=0.25`) }
	return []byte(object(`"id"=7`, `"ns:shipping_address_line_1"="x"`, `"ns:shipping_address_line_2"=null`, `"at"="2026-01-31T10:00:00Z"`,
		`"customer"=`+object(`"id"=1`, `"name"="ä\n"`, `"n"=1`), `"items"=[`+item()+comma+item()+"]", `"marks"=[1`+comma+`-2.5]`, `"raw"={"a"=[1]}`))
}

const variedSchema = `id: int64|null, at: timestamp|null, customer: {id: int64|null, name: string|null},
	items: [{sku: string|null, qty: int64|null, price: float64|null}], marks: [float64], raw: json|null`

// TestLayoutOfVariedRows: rows with optional fields, with keys in any order, or with a fraction that
// nobody reads, were each decoded twice and had all their keys parsed.
func TestLayoutOfVariedRows(t *testing.T) {
	rng := random(t)
	for _, style := range [][2]string{{",", ":"}, {", ", ": "}, {",\n    ", " : "}} {
		rows := make([][]byte, 300)
		for i := range rows {
			rows[i] = variedRow(rng, style[0], style[1])
		}
		d := newJSONDecoder(schemaOf(t, variedSchema), nil, timeReader{})
		allocs := testing.AllocsPerRun(2, func() {
			for _, row := range rows {
				if err := d.Decode(row); err != nil {
					t.Fatalf("%s: %v", row, err)
				}
			}
			d.Flush()
		})
		if allocs > 120 { // the arrays of a batch
			t.Errorf("%q: %v allocations for %d rows", style, allocs, len(rows))
		}
		items := d.fields[slices.IndexFunc(d.fields, func(f jsonField) bool { return f.name == "items" })].elems
		for _, o := range slices.Concat(d.objects, items.objects) {
			if most := 2 * len(o.keys); o.layout.parsed > most { // after a brace, and after a comma
				t.Errorf("%q: %d keys were parsed in %v, want at most %d", style, o.layout.parsed, o.keys, most)
			}
		}
	}
}

// TestLayoutIsBounded: rows whose keys never repeat fill the layout, and later rows get it back.
func TestLayoutIsBounded(t *testing.T) {
	d := newJSONDecoder(schemaOf(t, "n: int64"), nil, timeReader{})
	l := &d.objects[0].layout
	decode := func(row []byte, n int) {
		if err := d.Decode(row); err != nil || d.Cols[0].I64[d.N-1] != int64(n) || l.parts > maxLayoutParts {
			t.Fatalf("%s: %v, with %d parts", row, err, l.parts)
		}
	}
	for i := range 2 * maxLayoutParts {
		decode(fmt.Appendf(nil, `{"key%d":0,"n":%[1]d}`, i), i)
	}
	for range maxRefused {
		decode([]byte(`{"n":5}`), 5)
	}
	before := l.parsed
	if decode([]byte(`{"n":6}`), 6); l.parsed > before {
		t.Error("a full layout learns nothing new")
	}
}

// event is about 200 bytes with 8 fields, as in the benchmarks of docs/reference/performance.md.
func event(rng *rand.Rand) []byte {
	return fmt.Appendf(nil, `{"auction":%d,"bidder":%d,"price":%d,"channel":"%s","url":"https://www.nexmark.com/item.htm?query=%d","dateTime":%d,"extra":"%s","flag":true}`,
		1000+rng.IntN(100), 2000+rng.IntN(1000), rng.IntN(10_000_000), []string{"apple", "google", "baidu", "channel-9"}[rng.IntN(4)],
		rng.IntN(10), 1_700_000_000_000+rng.IntN(1e9), strings.Repeat("x", 20+rng.IntN(20)))
}

const eventSchema = "auction: int64, bidder: int64, price: int64, channel: string, url: string, dateTime: timestamp(ms), extra: string, flag: bool"

func events(n int) [][]byte {
	rng := rand.New(rand.NewPCG(1, 2))
	all := make([][]byte, n)
	for i := range all {
		all[i] = event(rng)
	}
	return all
}

func TestJSONDecodeDoesNotAllocate(t *testing.T) {
	all := events(1000)
	d := newJSONDecoder(schemaOf(t, eventSchema), nil, timeReader{})
	decode := func() {
		for _, v := range all {
			if err := d.Decode(v); err != nil {
				t.Fatal(err)
			}
		}
		d.Flush()
	}
	decode()
	if n := testing.AllocsPerRun(10, decode); n > 60 { // the arrays of a batch
		t.Errorf("%v allocations for 1000 rows", n)
	}
}

func BenchmarkJSONDecode(b *testing.B) {
	flat, varied, rng := events(1<<14), make([][]byte, 1<<14), rand.New(rand.NewPCG(1, 2))
	for i := range varied {
		varied[i] = variedRow(rng, ", ", ": ")
	}
	for _, bench := range []struct {
		name, schema string
		want         []string
		rows         [][]byte
	}{
		{"4of8", eventSchema, []string{"auction", "price", "channel", "dateTime"}, flat},
		{"8of8", eventSchema, nil, flat},
		{"varied", variedSchema, nil, varied},
	} {
		b.Run(bench.name, func(b *testing.B) {
			d := newJSONDecoder(schemaOf(b, bench.schema), bench.want, timeReader{})
			b.ReportAllocs()
			i := 0
			for b.Loop() {
				if err := d.Decode(bench.rows[i&(1<<14-1)]); err != nil {
					b.Fatal(err)
				}
				if i++; i%4096 == 0 {
					d.Flush()
				}
			}
		})
	}
}

// TestMatcher: texts of every length that the two words and what is between them
// can have, with every single byte changed, and at the very end of the value.
func TestMatcher(t *testing.T) {
	rng := random(t)
	for size := 1; size <= 40; size++ {
		text := make([]byte, size)
		for i := range text {
			text[i] = byte('a' + rng.IntN(26))
		}
		m := newMatcher(text)
		at := func(v []byte, p int) bool { return m.endsAt(v, p) && m.middleAt(v, p) || m.nearEndAt(v, p) }
		for behind := range 10 {
			v := append(append([]byte("ab"), text...), make([]byte, 1+behind)...)
			if !at(v, 2) {
				t.Fatalf("%q is not found in %q", text, v)
			}
			if at(v[:2+size], 2) {
				t.Fatalf("%q is found without a value after it", text)
			}
			for i := range text {
				v[2+i] ^= 1
				if at(v, 2) {
					t.Fatalf("%q is found in %q", text, v)
				}
				v[2+i] ^= 1
			}
		}
	}
}

// TestJSONLayoutOfShortTails: a short key and value at the end of a row, where
// there are not eight bytes left to compare, once made every row of a topic be
// read the general way, five times slower.
func TestJSONLayoutOfShortTails(t *testing.T) {
	d := newJSONDecoder(schemaOf(t, "ad: string, n: int64"), nil, timeReader{})
	for i, v := range []string{`{"ad":"abc","n":5}`, `{"ad":"","n":6}`, `{"ad":"x","n":77}`} {
		if err := d.Decode([]byte(v)); err != nil {
			t.Fatal(err)
		}
		if i > 0 && d.objects[0].layout.parsed > 2 {
			t.Errorf("%s was read the general way", v)
		}
	}
}
