package codec

import (
	"bytes"
	stdcsv "encoding/csv"
	stdjson "encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

var updateFlag = flag.Bool("update", false, "rewrite the rows of testdata/samples")

// samples are files of the kinds that people bring, and their columns.
var samples = []struct{ file, schema string }{
	{"orders.csv", "order_id: string, ordered_at: timestamp, customer: string, product: string, qty: int64, unit_price: float64, express: bool, note: string|null"},
	{"sensors.csv", "device_id: string, measured_at: timestamp(s), temperature_c: float64|null, humidity_pct: int64|null, online: bool"},
	{"statement.csv", "booked_on: timestamp, valued_on: timestamp, text: string, amount_eur: float64, balance_eur: float64"},
	{"track.csv", "time: timestamp, lat: float64, lon: float64, elevation_m: float64, speed_kmh: float64"},
	{"survey.csv", "respondent: int64, submitted_on: timestamp, age: int64|null, satisfied: bool, score: int64, comment: string|null"},
	{"prices.csv", "date: timestamp, symbol: string, open: float64, high: float64, low: float64, close: float64, volume: int64"},
	{"stock.tsv", "order: int64, name: string, size: string|null, stock: int64"},
	{"access.jsonl", "time: timestamp, client: string, method: string, path: string, status: int64, bytes: int64, seconds: float64, cached: bool"},
	{"machine.jsonl", "ts: timestamp, level: string, code: int64, text: string, rpm: int64|null"},
}

// TestSamples reads each sample as it is, and then as other programs and people save the
// same content. The rows are the same.
func TestSamples(t *testing.T) {
	for _, sample := range samples {
		t.Run(sample.file, func(t *testing.T) {
			rng, path := random(t), "testdata/samples/"+sample.file
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			schema := schemaOf(t, sample.schema)
			decoder, save := sampleDecoder(t, schema), saveJSON
			if !strings.HasSuffix(path, ".jsonl") {
				table := readTable(t, string(text), path)
				save = func(rng *rand.Rand, _ string) (string, []string) { return saveTable(rng, schema, table) }
			}
			got := readAll(t, rng, decoder(path), string(text))
			if *updateFlag {
				if err := os.WriteFile(path+".rows", []byte(strings.Join(got, "\n")+"\n"), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			rows, err := os.ReadFile(path + ".rows")
			if err != nil {
				t.Fatal(err)
			}
			want := strings.Split(strings.TrimSuffix(string(rows), "\n"), "\n")
			if !slices.Equal(got, want) {
				t.Fatalf("read\n%s\nwant\n%s", strings.Join(got, "\n"), rows)
			}
			for range testseed.Size(60, 300) {
				file, options := save(rng, string(text))
				if got := readAll(t, rng, decoder(path, options...), file); !slices.Equal(got, want) {
					t.Fatalf("with %q\n%s\nis read as\n%s\nwant\n%s", options, file, strings.Join(got, "\n"), rows)
				}
			}
		})
	}
}

// TestRandomTables: tables of random texts and numbers come back from every layout.
func TestRandomTables(t *testing.T) {
	rng := random(t)
	schema := schemaOf(t, "an id: string, qty: int64|null, ratio: float64|null, at: timestamp(us)|null, ok: bool|null, text: string|null")
	for range 500 {
		var rows [][]any
		for range 1 + rng.IntN(6) {
			v := randomRow(rng)
			row := []any{fmt.Sprint("id", rng.IntN(1000)), v[0], v[1], v[5], v[3], v[2]}
			if v[2] == "" {
				row[5] = nil
			}
			for i := range 4 {
				if rng.IntN(6) == 0 {
					row[i+1] = nil
				}
			}
			rows = append(rows, row)
		}
		b := batchOf(schema, rows...)
		e := newCSVEncoder(schema, csvOptions{csvSyntax: csvSyntax{delimiter: ','}, header: true})
		file := string(e.Header()) + "\n"
		for row := range int32(b.Rows) {
			line, err := e.Encode(nil, b, row)
			if err != nil {
				t.Fatal(err)
			}
			file += string(line) + "\n"
		}
		saved, options := saveTable(rng, schema, readTable(t, file, ".csv"))
		if got, want := readAll(t, rng, csvOf(t, schema, options...), saved), rowsOf(b); !slices.Equal(got, want) {
			t.Fatalf("with %q\n%s\nis read as\n%s\nwant\n%s", options, saved, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
}

// sampleDecoder makes decoders of a sample by its name.
func sampleDecoder(t *testing.T, schema *columnar.Schema) func(path string, options ...string) Decoder {
	return func(path string, options ...string) Decoder {
		if strings.HasSuffix(path, ".jsonl") {
			return newJSONDecoder(schema, nil, timeReader{})
		}
		return csvOf(t, schema, options...)
	}
}

// readAll reads a file in pieces; a row that does not decode is its error.
func readAll(t *testing.T, rng *rand.Rand, d Decoder, file string) (rows []string) {
	t.Helper()
	for _, row := range frames(t, rng, FramerOf(d), file, 1<<20) {
		_, text, _ := strings.Cut(row, " ")
		if strings.HasPrefix(row, "!") {
			return []string{row}
		}
		if err := d.Decode([]byte(text)); err != nil {
			rows = append(rows, "!"+err.Error())
			continue
		}
		rows = append(rows, rowsOf(d.Flush())...)
	}
	return rows
}

// readTable reads a table by the standard library.
func readTable(t *testing.T, text, path string) [][]string {
	t.Helper()
	r := stdcsv.NewReader(strings.NewReader(text))
	if strings.HasSuffix(path, ".tsv") {
		r.Comma, r.LazyQuotes = '\t', true
	}
	table, err := r.ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// saveTable writes a table as some program or person would, and returns the options that
// a pipeline then needs.
func saveTable(rng *rand.Rand, schema *columnar.Schema, table [][]string) (file string, options []string) {
	maybe := func() bool { return rng.IntN(3) == 0 }
	delimiter := []string{",", ";", "\t", "|"}[rng.IntN(4)]
	lineEnd := []string{"\n", "\r\n"}[rng.IntN(2)]
	quoteAll, spaced, decimalComma, missing, more := maybe(), maybe(), maybe(), maybe(), maybe()
	rename := []func(string) string{strings.Clone, strings.ToUpper, words, func(s string) string { return s + " " }}[rng.IntN(4)]
	order := rng.Perm(len(table[0]))
	if decimalComma {
		options = append(options, "decimal=,")
	}

	var b strings.Builder
	write := func(text string, isText bool) {
		special := strings.ContainsAny(text, delimiter+"\"\n\r") || text != strings.TrimSpace(text)
		if special || quoteAll && (text != "" || !isText) {
			text = `"` + strings.ReplaceAll(text, `"`, `""`) + `"`
		}
		b.WriteString(text)
	}
	next := func() {
		b.WriteString(delimiter)
		if spaced {
			b.WriteByte(' ')
		}
	}
	if maybe() {
		b.WriteString("Report of March" + strings.Repeat(delimiter, rng.IntN(2)*(len(order)-1)) + lineEnd + lineEnd)
	}
	for line, row := range table {
		for i, field := range order {
			if i > 0 {
				next()
			}
			if line == 0 {
				write(rename(row[field]), true)
				continue
			}
			column := schema.Columns[schema.Index(table[0][field])]
			write(respell(rng, row[field], column.Type, decimalComma, missing), column.Type.Kind == columnar.String)
		}
		if more {
			next()
			b.WriteString([]string{"checked", "Remarks"}[min(line, 1)])
		}
		if b.WriteString(lineEnd); line > 0 && rng.IntN(5) == 0 {
			b.WriteString(lineEnd)
		}
	}
	return b.String(), options
}

// words writes a name as a person does: order_id as Order Id.
func words(name string) string {
	parts := strings.Split(name, "_")
	for i, p := range parts {
		parts[i] = strings.ToUpper(p[:1]) + p[1:]
	}
	return strings.Join(parts, " ")
}

// respell writes a value in another way that means the same.
func respell(rng *rand.Rand, text string, typ columnar.Type, decimalComma, missing bool) string {
	if text == "" && missing && typ.Kind != columnar.String {
		return []string{"NULL", "NA", `\N`, "n/a"}[rng.IntN(4)]
	}
	switch typ.Kind {
	case columnar.Int64, columnar.Float64:
		if decimalComma {
			text = strings.ReplaceAll(text, ".", ",")
		}
		if text != "" && text[0] != '-' && rng.IntN(4) == 0 {
			text = "+" + text
		}
	case columnar.Bool:
		ways := map[string][]string{"true": {"TRUE", "t", "1", "Yes"}, "false": {"FALSE", "f", "0", "No"}}[text]
		if ways != nil {
			return ways[rng.IntN(len(ways))]
		}
	case columnar.Timestamp:
		if day, clock, ok := strings.Cut(text, "T"); ok {
			clock = strings.TrimSuffix(clock, "Z")
			return []string{day + " " + clock, day + "T" + clock + "+00:00", strings.ReplaceAll(day, "-", "/") + " " + clock + " UTC"}[rng.IntN(3)]
		}
	}
	return text
}

// saveJSON writes the objects of JSON lines in another layout.
func saveJSON(rng *rand.Rand, lines string) (file string, options []string) {
	array, indent := rng.IntN(2) == 0, rng.IntN(2) == 0
	between := []string{"\n", "\r\n", "\n\n", "", " "}[rng.IntN(5)]
	var b bytes.Buffer
	if array {
		b.WriteString("[" + between)
		between = "," + between
	}
	for i, object := range strings.Split(strings.TrimSpace(lines), "\n") {
		if i > 0 {
			b.WriteString(between)
		}
		if !indent {
			b.WriteString(object)
		} else if err := stdjson.Indent(&b, []byte(object), "", "  "); err != nil {
			panic(err)
		}
	}
	if array {
		b.WriteString("\n]\n")
	}
	return b.String(), nil
}

// FuzzFiles: a file gives the same rows in whatever pieces it is read, and nothing in it
// stops the reader.
func FuzzFiles(f *testing.F) {
	for _, sample := range samples {
		text, err := os.ReadFile("testdata/samples/" + sample.file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(text), uint64(1))
	}
	f.Add("id,text\n1,\"a\n2,\"b\"\n\n3,24\"\n;;\n", uint64(2))
	f.Add("{\"id\":1}\t{\"id\":2}\n[{\"id\":[{}\n{\"id\":\"}\n{\"id\":{}}]", uint64(3))
	schema := schemaOf(f, "id: int64|null, text: string|null")
	f.Fuzz(func(t *testing.T, file string, seed uint64) {
		rng := rand.New(rand.NewPCG(seed, 0))
		for _, format := range []string{".jsonl", ".csv"} {
			decoder := sampleDecoder(t, schema)
			options := []string{"missing_columns=true"}
			pieces, whole := frames(t, rng, FramerOf(decoder(format, options...)), file, 1<<20), frames(t, nil, FramerOf(decoder(format, options...)), file, 1<<20)
			if !slices.Equal(pieces, whole) {
				t.Fatalf("%s: in pieces %q, at once %q", format, pieces, whole)
			}
			readAll(t, rng, decoder(format, options...), file)
		}
	})
}
