package parquet

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	library "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func TestEveryTypeComesBack(t *testing.T) {
	batches := []*columnar.Batch{variedRows(0, 1), variedRows(1, 500).Select([]int32{0, 3, 4, 499}), variedRows(0, 5).Select(nil), variedRows(501, 300)}
	var want []string
	for _, b := range batches {
		want = append(want, asJSON(b)...)
	}
	for compression := range compressors {
		data := write(compression, batches...)
		expectRows(t, must(read(data, everyType, spec.Config{})), want)
		if got := must(describeFile(fileOf(data))); !got.Equal(schemaOf(everyType)) {
			t.Errorf("described as %s", got)
		}
		if !bytes.Equal(data, write(compression, batches...)) {
			t.Errorf("%s: the same rows gave other bytes", compression)
		}
	}
}

func TestAChunkOfSeveralPages(t *testing.T) {
	b := variedRows(0, pageSlots+100)
	expectRows(t, must(read(write("snappy", b), everyType, spec.Config{})), asJSON(b))
}

// The library's own writer sorts the members of a group, and uses an encoding that some readers lack.
func TestTheLibraryReadsOurOrderAndEncodings(t *testing.T) {
	data := write("", variedRows(0, 100))
	f := must(library.OpenFile(bytes.NewReader(data), int64(len(data))))
	var names []string
	for _, field := range f.Schema().Fields() {
		names = append(names, field.Name())
	}
	if got := strings.Join(names, " "); got != "id ok ok2 f total name tag raw at extra user ns items" {
		t.Errorf("the columns are %s", got)
	}
	for _, c := range f.Metadata().RowGroups[0].Columns {
		m := c.MetaData
		others := slices.DeleteFunc(slices.Clone(m.Encoding), func(e format.Encoding) bool { return e == format.Plain || e == format.RLE || e == format.RLEDictionary })
		if name := m.PathInSchema[0]; len(others) > 0 || m.Codec != format.Snappy || name == "tag" && m.DictionaryPageOffset == 0 || name == "id" && m.DictionaryPageOffset != 0 {
			t.Errorf("%v is in %v and %v, with a dictionary at %d", m.PathInSchema, m.Encoding, m.Codec, m.DictionaryPageOffset)
		}
	}
	if s := f.Metadata().RowGroups[0].Columns[5].MetaData.Statistics; string(s.MinValue) != "né 1" || string(s.MaxValue) != "né 98" || s.NullCount != 34 {
		t.Errorf("name has the statistics %+v", s)
	}
	type row struct {
		ID   int64   `parquet:"id"`
		Name *string `parquet:"name"`
		Tag  string  `parquet:"tag"`
	}
	rows := must(library.Read[row](bytes.NewReader(data), int64(len(data))))
	if r := rows[98]; len(rows) != 100 || r.ID != 98 || *r.Name != "né 98" || r.Tag != "t0" || rows[99].Name != nil {
		t.Errorf("%d rows, with %+v", len(rows), r)
	}
}

func TestAForbiddenNullRejectsItsRow(t *testing.T) {
	const declared = "n: int64, l: [{s: string}]"
	b := batchOf("n: int64|null, l: [{s: string|null}]", `{"n":1,"l":[{"s":"a"}]}`, `{"l":[]}`, `{"n":3,"l":[{"s":"b"},{}]}`, `{"n":4}`)
	var out bytes.Buffer
	var rejected []int32
	w := must(newWriter(&out, schemaOf(declared), spec.Config{}))
	must(0, errors.Join(w.Write(b, func(row int32, _ error) { rejected = append(rejected, row) }), w.Close()))
	if !slices.Equal(rejected, []int32{1, 2}) {
		t.Errorf("rejected rows %v", rejected)
	}
	expectRows(t, must(read(out.Bytes(), declared, spec.Config{})), []string{`{"n":1,"l":[{"s":"a"}]}`, `{"n":4,"l":null}`})
}

func TestRowGroupsBoundTheWritersMemory(t *testing.T) {
	b := batchOf("s: string", `{"s":"`+strings.Repeat("x", 1<<20)+`"}`)
	w := must(newWriter(io.Discard, b.Schema, option("compression", spec.Value{Text: "none"}))).(*writer)
	for range 70 {
		must(0, w.Write(b, nil))
	}
	if groups, held := len(w.meta.RowGroups), w.leaves[0].values.Memory(); groups != 2 || held > 2*groupBytes {
		t.Errorf("%d row groups are written, and %d bytes held", groups, held)
	}
}

func TestAFileWithoutRows(t *testing.T) {
	expectRows(t, must(read(write("", variedRows(0, 3).Select(nil)), everyType, spec.Config{})), nil)
}

// Other readers saw {"name": null, …} where JSON and Avro wrote null, since every group was required.
func TestAnObjectOfNullsIsANullGroup(t *testing.T) {
	const declared = "c: {name: string|null, at: {zip: string|null}}, l: [{s: string|null}]"
	b := batchOf(declared, `{"l":[{},{"s":"a"}]}`, `{"c":{"name":"a"},"l":[]}`, `{"c":{"at":{"zip":"1"}}}`)
	var out bytes.Buffer
	w := must(newWriter(&out, b.Schema, spec.Config{})).(*writer)
	must(0, w.Write(b, nil))
	for i, want := range [][]uint8{{0, 2, 1}, {0, 1, 3}, {2, 4, 1, 0}} {
		if leaf := w.leaves[i]; !slices.Equal(leaf.defs, want) {
			t.Errorf("%v has the definition levels %v, want %v", leaf.path, leaf.defs, want)
		}
	}
	must(0, w.Close())
	expectRows(t, must(read(out.Bytes(), declared, spec.Config{})), asJSON(b))
}
