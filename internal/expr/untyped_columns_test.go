package expr

import (
	"encoding/json"
	"maps"
	"math/rand"
	"regexp"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

var (
	jsonNames   = []string{`"a"`, `"a"`, `"b"`, `"c"`, `"\u0061"`, `"é<"`, `""`, `"(absent)"`, `"*"`}
	jsonScalars = []string{`null`, `true`, `false`, `0`, `-0`, `1`, `1.0`, `1e0`, `2`, `-7`, `0.5e1`, `2.50`, `9007199254740993`, `9223372036854775807`,
		`18446744073709551616`, `0.12345678901234567890`, `"a"`, `"\u0061"`, `"b"`, `""`, `"1"`, `"\"]}\\"`, `"é\n&"`, `"\ud83d\ude00\ud83d"`, `"\u0000"`, `"2026-01-02"`}
)

// randomJSON returns a value that is nested at most depth levels deep, with white space here and there.
func randomJSON(r *rand.Rand, depth int) string {
	spaced := func(s string) string {
		return pick(r, []string{"", "", " ", "\n\t"}) + s + pick(r, []string{"", "", " "})
	}
	switch {
	case depth == 0 || r.Intn(6) == 0:
		return spaced(pick(r, jsonScalars))
	case r.Intn(100) == 0:
		return strings.Repeat("[", maxScanDepth) + randomJSON(r, depth) + strings.Repeat("]", maxScanDepth)
	}
	brackets, parts := pick(r, []string{"[]", "{}"}), make([]string, r.Intn(4)+9*b2i(r.Intn(20) == 0))
	for i := range parts {
		if parts[i] = randomJSON(r, r.Intn(depth)); brackets == "{}" {
			parts[i] = spaced(pick(r, jsonNames)) + ":" + parts[i]
		}
	}
	return spaced(brackets[:1] + spaced(strings.Join(parts, ",")) + brackets[1:])
}

// jsonBatches returns batches whose columns p and pn hold random JSON.
func jsonBatches(t *testing.T, r *rand.Rand) (batches []*columnar.Batch) {
	d, schema := &data{r: r}, mustSchema(t, append([]string{"docs [json]", "rows [{id: int64, doc: json}]", `labels {"*": string}`}, listColumns...)...)
	for rows := range 12 {
		b := d.batch(schema, 4*rows)
		for _, name := range []string{"p", "pn"} {
			column := columnar.NewBuffer(schema.Columns[schema.Index(name)].Type, b.Rows)
			for range b.Rows {
				if name == "pn" && r.Intn(5) == 0 {
					column.AppendNull()
				} else {
					column.AppendString(randomJSON(r, 3))
				}
			}
			b.Cols[schema.Index(name)] = column.Array()
		}
		b.Cols[schema.Index("labels")] = randomMaps(r, schema.Columns[schema.Index("labels")].Type, b.Rows)
		batches = append(batches, b)
	}
	return batches
}

func randomMaps(r *rand.Rand, t columnar.Type, rows int) arrow.Array {
	column := columnar.NewBuffer(t, rows)
	for range rows {
		if r.Intn(6) == 0 {
			column.AppendNull()
			continue
		}
		for _, key := range []string{"(absent)", "a", "b"} {
			if r.Intn(2) == 0 {
				column.Elems[0].AppendString(key)
				column.Elems[1].AppendString(pick(r, []string{"a", "x", "\x00"}))
			}
		}
		column.AppendList()
	}
	return column.Array()
}

// In these forms X is JSON or untyped, L a list, K a key, T a text, B a condition and E what a closure computes.
var (
	jsonForms = map[string][]string{
		"X": {"p", "pn", "p", "p.a", "[X][0]", "[X][0][K]", "X[K]", "first(X)", "last(L)", "find(L, B)", "(X ?? X)", "(B ? X : X)", "[X ?? 0][0]", "[B ? X : f][0]",
			"json(X)", "try(X)", "sum(L)", "sum(L, E)", "max(L)", "reduce(L, #acc + E, 0)", "reduce(L, # ?? #acc, X)", "(let v = X; v)", "{k: X, l: L}.k", "rows[0].doc"},
		"L": {"p", "X", "X", "docs", "map(rows, .doc)", "[X, X]", "[X, T, i, nil]", "map(L, E)", "filter(L, B)", "reverse(L)", "L[1:]", "slice(L, -2)", "sortBy(L, E)", "sort(L)", "uniq(L)",
			"flatten(L)", "flatten([L, L])", "flatten([docs, docs])", "(B ? L : L)", "keys(X)", "values(X)", "map(entries(X), .value)", "keys(labels)", "values(labels)", "map(entries(labels), .key + .value)"},
		"K": {`"a"`, `"b"`, `"(absent)"`, `""`, "0", "-1", "2", "s", "im", "[X][0]"},
		"T": {`"a"`, "sn", "string(X)", "string([X])", "string(L)", "string([X][0])", "substr(string([X]), 1, 1)", "(let t = string([X]); substr(t, 1, len(t) - 2))", `join(L, "")`,
			`parse_kv(T, ",", ":")["\"a\""]`, `parse_kv("a=\"x y\" " + T + " b= 1 b=2").b`, `parse_kv(s, ",").x`},
		"B": {"(X == nil)", "(K in X)", "(X in L)", "(K in [X][0])", "([X] == [X])", "([X] != [K])", "([X][0] == K)", "([X][0] == [X][0])", "(L == L)", "([X][0] > 1)", "any(L, B)", "all(L, E == E)",
			`(string([X]) startsWith "[{")`, "(B and B)", "(try(B) ?? B)", "(len(L) > 1)", "([X][0] < [X][0])"},
		"E": {"#", "#", "json(#)", "string(#)", "int(#)", "float(#)", "len(#)", "try(.a)", ".a", "#[0]", "(# * 2)", "(# + [X][0])", "(-#)", "(# ?? 1)", "([#] == [K])", `("a" in #)`, "string([#])", "decimal(#, 2)", "#index"},
		"R": {"X", "L", "T", "B", "map(L, E)", "map(L, {e: E, x: X})"},
	}
	jsonHole = regexp.MustCompile(`\b[XLKTBE]\b`)
)

func jsonExpression(r *rand.Rand, name string, depth int) string {
	forms := jsonForms[name]
	if depth <= 0 {
		forms = forms[:min(2, len(forms))]
	}
	return jsonHole.ReplaceAllStringFunc(pick(r, forms), func(hole string) string { return jsonExpression(r, hole, depth-1) })
}

func TestUntypedColumnsEqualRows(t *testing.T) {
	r := newRand(t)
	batches := jsonBatches(t, r)
	tries, compared := testseed.Size(1500, 15000), 0
	for range tries {
		p, err := compile(jsonExpression(r, "R", 2+r.Intn(3)), batches[0].Schema, Options{})
		if err != nil || p.Mode() != Columns {
			continue
		}
		compared++
		e := p.New()
		for range 2 {
			checkModes(t, p, e, pick(r, batches))
		}
	}
	if compared < tries/2 {
		t.Errorf("only %d of %d expressions ran on columns", compared, tries)
	}
}

// An expression that reads a part of string([x]) has the value that it would have on the whole text.
func TestPartsOfJSONText(t *testing.T) {
	batches := jsonBatches(t, newRand(t))
	const inside = `(let t = string([X]); substr(t, 1, len(t) - 2))`
	for _, form := range []string{
		`string([X])`, inside, `string([X]) startsWith "[{"`, `string([X]) startsWith "[1"`, `string([X]) startsWith "[[]"`, `string([X]) startsWith "é"`,
		`substr(string([X]), 1, 1)`, `substr(string([X]), 0, 2)`, `substr(string([X]), 1, 2)`, `substr(string([X]), -1, 1)`, `substr(` + inside + `, 0, 1)`, `substr(` + inside + `, 1, 1)`,
		`let v = ` + inside + `; v startsWith "\"" ? v : (string(X) ?? v)`, `let v = ` + inside + `; map(words, # + v)`,
	} {
		for _, x := range []string{"p", "pn.a", "[pn][0]", "sn", "im", "m"} {
			short, err := Compile(strings.ReplaceAll(form, "X", x), batches[0].Schema, Options{})
			if err != nil {
				t.Fatal(err)
			}
			whole, err := Compile(strings.NewReplacer("[X]", "reverse(["+x+"])", "X", x).Replace(form), batches[0].Schema, Options{})
			if err != nil || short.Type().String() != whole.Type().String() {
				t.Fatalf("%s: %v, or not of type %s", short.text, err, short.Type())
			}
			for _, b := range batches {
				checkModes(t, short, short.New(), b)
				if got, want := results(t, short, short.New(), b, Columns), results(t, whole, whole.New(), b, Rows); !maps.Equal(got, want) {
					t.Fatalf("%s\n got %q\nwant %q", short.text, got, want)
				}
			}
		}
	}
}

// The scanners of paths and of fromJSON agree with the decoder and with encoding/json, also on text that is cut short.
func TestJSONScanners(t *testing.T) {
	r := newRand(t)
	for range testseed.Size(2000, 50000) {
		text := randomJSON(r, 3)
		decoded, err := new(rowMemory).decodeJSON(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		name, _ := decodeString(pick(r, jsonNames))
		want := nullValue
		if decoded.k == kObject {
			want, _ = decoded.member(name)
		}
		found, err := member(text, name)
		if err == errNull {
			found, err = "null", nil
		}
		got, _ := appendScanned(nil, found, 0)
		if written, _ := appendJSON(nil, &want); err != nil || string(got) != string(written) {
			t.Fatalf("member %q of %s is %s, %v; want %s", name, text, got, err, written)
		}
		cut := text[:r.Intn(len(text)+1)]
		if _, err := validJSON(cut); (err == nil) != json.Valid([]byte(cut)) {
			t.Fatalf("fromJSON(%q): %v", cut, err)
		}
		if found, err := member(cut, name); err == nil && !strings.Contains(text, found) {
			t.Fatalf("member %q of %s is %s", name, cut, found)
		}
		if _, err := appendScanned(nil, cut, 0); err != nil && json.Valid([]byte(cut)) {
			t.Fatalf("%s: %v", cut, err)
		}
	}
}
