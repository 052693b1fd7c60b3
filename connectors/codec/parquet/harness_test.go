package parquet

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var jsonFormat, _ = codec.Lookup("json")

func schemaOf(text string) *columnar.Schema { return must(columnar.ParseSchema(text)) }

func batchOf(schema string, objects ...string) *columnar.Batch {
	d := must(jsonFormat.NewDecoder(schemaOf(schema), nil, spec.Config{}))
	for _, object := range objects {
		must(0, d.Decode([]byte(object)))
	}
	return d.Flush()
}

func asJSON(b *columnar.Batch) (rows []string) {
	e := must(jsonFormat.NewEncoder(b.Schema, spec.Config{}))
	for row := range b.Selected() {
		text, err := e.Encode(nil, b, row)
		if err != nil {
			text = []byte(err.Error())
		}
		rows = append(rows, string(text))
	}
	return rows
}

func option(name string, v spec.Value) spec.Config {
	v.Set = true
	return spec.Config{Values: map[string]spec.Value{name: v}}
}

// write makes a row group of each batch.
func write(compression string, batches ...*columnar.Batch) []byte {
	var out bytes.Buffer
	w := must(newWriter(&out, batches[0].Schema, option("compression", spec.Value{Text: compression})))
	for _, b := range batches {
		must(0, w.Write(b, func(_ int32, err error) { panic(err) }))
		w.(*writer).flush()
	}
	must(0, w.Close())
	return out.Bytes()
}

func fileOf(data []byte) codec.File {
	return codec.File{ReaderAt: bytes.NewReader(data), Size: int64(len(data))}
}

// drain returns the remaining rows as JSON, and error rows as "! cause".
func drain(r codec.FileReader, limit int) (rows []string, err error) {
	for {
		first := r.Row()
		found := map[int64]string{}
		b, err := r.Read(limit, func(row int64, err error) { found[row] = "! " + err.Error() })
		if err == io.EOF {
			return rows, nil
		} else if err != nil {
			return rows, err
		}
		for i, text := range asJSON(b) {
			found[b.Pos.Offset[i]] = text
		}
		for row := first; row < r.Row(); row++ {
			rows = append(rows, found[row])
		}
	}
}

func read(data []byte, schema string, cfg spec.Config) ([]string, error) {
	r, err := newReader(fileOf(data), schemaOf(schema), nil, cfg)
	if err != nil {
		return nil, err
	}
	return drain(r, 1000)
}

func expectRows(t *testing.T, got, want []string) {
	t.Helper()
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] && !(strings.HasPrefix(want[i], "! ") && strings.HasPrefix(got[i], "! ") && strings.Contains(got[i], want[i][2:])) {
			t.Fatalf("row %d is\n%s, want\n%s", i, got[i], want[i])
		}
	}
	if len(got) != len(want) {
		t.Fatalf("%d rows, want %d", len(got), len(want))
	}
}

func expectError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("the error is %v, want one with %q", err, text)
	}
}

// rawPage is a page whose header may lie. Sizes of 0 are filled in.
type rawPage struct {
	pageHeader
	body []byte
}

func dataPage(slots int32, encoding format.Encoding, parts ...[]byte) rawPage {
	return rawPage{pageHeader{V1: thrift.New(dataHeaderV1{slots, encoding, format.RLE, format.RLE})}, slices.Concat(parts...)}
}

// run is the levels of a page of version 1: pairs of a count and a level.
func run(pairs ...int) []byte {
	var runs []byte
	for pair := range slices.Chunk(pairs, 2) {
		runs = append(binary.AppendUvarint(runs, uint64(pair[0])<<1), byte(pair[1]))
	}
	return append(binary.LittleEndian.AppendUint32(nil, uint32(len(runs))), runs...)
}

func little(values ...any) (b []byte) {
	for _, v := range values {
		if s, ok := v.(string); ok {
			b = append(binary.LittleEndian.AppendUint32(b, uint32(len(s))), s...)
		} else {
			b = must(binary.Append(b, binary.LittleEndian, v))
		}
	}
	return b
}

func element(name string, repetition format.FieldRepetitionType, children int, logical format.LogicalTypeValue) format.SchemaElement {
	e := format.SchemaElement{Name: name, RepetitionType: thrift.New(repetition), LogicalType: format.LogicalType{Value: logical}}
	if children > 0 {
		e.NumChildren.Set(int32(children))
	} else {
		e.Type.Set(format.Int32)
	}
	return e
}

func leaf(physical format.Type, width int32, logical format.LogicalTypeValue) format.SchemaElement {
	e := element("v", format.Required, 0, logical)
	e.Type, e.TypeLength = thrift.New(physical), thrift.New(width)
	return e
}

// craft makes a file of one top-level field, in which every leaf has the same pages.
func craft(schema []format.SchemaElement, rows int64, compression format.CompressionCodec, pages ...rawPage) []byte {
	data := []byte(magic)
	for _, p := range pages {
		if p.StoredBytes = int32(len(p.body)); p.Bytes == 0 {
			p.Bytes = p.StoredBytes
		}
		data = slices.Concat(data, must(thrift.Marshal(compact, &p.pageHeader)), p.body)
	}
	g := format.RowGroup{NumRows: rows}
	for _, e := range schema {
		if e.Type.Valid {
			g.Columns = append(g.Columns, format.ColumnChunk{MetaData: format.ColumnMetaData{Codec: compression, DataPageOffset: 4, TotalCompressedSize: int64(len(data) - 4),
				Encoding: []format.Encoding{format.Plain}, PathInSchema: []string{e.Name}}})
		}
	}
	meta := format.FileMetaData{Schema: append([]format.SchemaElement{element("root", 0, 1, nil)}, schema...), RowGroups: []format.RowGroup{g}}
	return withFooter(data, must(thrift.Marshal(compact, &meta)))
}

func withFooter(data, footer []byte) []byte {
	return slices.Concat(data, footer, little(uint32(len(footer))), []byte(magic))
}

const everyType = "id: int64, ok: bool, ok2: bool|null, f: float64|null, total: decimal(2), name: string|null, tag: string, raw: bytes|null, at: timestamp, " +
	"extra: json|null, user: {id: int64, address: {city: string|null}}, ns: [int64|null], items: [{sku: string, on: bool, parts: [[string]], size: {w: float64|null}}]"

// variedRows returns n rows of everyType.
func variedRows(from, n int) *columnar.Batch {
	var objects []string
	for i := from; i < from+n; i++ {
		or := func(every int, text string) string { return map[bool]string{true: "null", false: text}[i%every == 0] }
		objects = append(objects, fmt.Sprintf(`{"id":%d,"ok":%t,"ok2":%s,"f":%s,"total":-%d.25,"name":%s,"tag":"t%d","raw":%s,"at":"2026-01-31T10:00:00.%06dZ","extra":%s,`+
			`"user":{"id":%d,"address":{"city":%s}},"ns":%s,"items":%s}`,
			i, i%3 == 0, or(4, "true"), or(5, fmt.Sprint(float64(i)/8)), i%10, or(3, fmt.Sprintf(`"né %d"`, i)), i%7, or(2, `"AP8="`), i, or(6, `{"a":[1]}`), i%5, or(2, `""`),
			[]string{"null", "[]", "[null]", fmt.Sprintf("[%d,null,3]", i)}[i%4],
			[]string{"[]", `[{"sku":"a","on":true,"parts":[["x","y"],[],null,["z"]],"size":{"w":1.5}},{"sku":"b","on":false,"parts":[]}]`, "null"}[i%3]))
	}
	return batchOf(everyType, objects...)
}
