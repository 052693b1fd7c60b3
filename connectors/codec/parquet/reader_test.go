package parquet

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"

	library "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// theirRow has each encoding that the library writes.
type theirRow struct {
	Plain  int64            `parquet:"plain,plain"`
	Delta  int64            `parquet:"delta,delta"`
	Small  int32            `parquet:"small,delta"`
	Split  float64          `parquet:"split,split"`
	Single float32          `parquet:"single"`
	Flag   bool             `parquet:"flag"`
	Length *string          `parquet:"length"`
	Prefix string           `parquet:"prefix,delta"`
	Entry  *string          `parquet:"entry,dict"`
	Bare   []int32          `parquet:"bare"`
	List   []string         `parquet:"list,list"`
	Map    map[int32]string `parquet:"map"`
}

const theirSchema = "plain: int64, delta: int64, small: int64, split: float64, single: float64, flag: bool, length: string|null, prefix: string, " +
	"entry: string|null, bare: [int64], list: [string], map: json"

func theirFile(n int, options ...library.WriterOption) (data []byte, want []string) {
	var rows []theirRow
	for i := range n {
		r := theirRow{Plain: int64(i) - 5, Delta: int64(i*i) << 20, Small: int32(-i), Split: float64(i) + 0.5, Single: 0.25, Flag: i%3 == 0, Prefix: fmt.Sprint("prefix-", i)}
		text, nested := "null", `[],"list":[],"map":{}`
		if i%4 > 0 {
			r.Length, r.Bare, r.List, r.Map = new(fmt.Sprint("é", i%9)), []int32{1, int32(i)}, []string{"a"}, map[int32]string{7: `"`}
			r.Entry, text, nested = r.Length, `"`+*r.Length+`"`, fmt.Sprintf(`[1,%d],"list":["a"],"map":{"7":"\""}`, i)
		}
		rows = append(rows, r)
		want = append(want, fmt.Sprintf(`{"plain":%d,"delta":%d,"small":%d,"split":%v,"single":0.25,"flag":%t,"length":%s,"prefix":%q,"entry":%[6]s,"bare":%[8]s}`,
			r.Plain, r.Delta, r.Small, r.Split, r.Flag, text, r.Prefix, nested))
	}
	var out bytes.Buffer
	must(0, library.Write(&out, rows, options...))
	return out.Bytes(), want
}

func TestReadsWhatTheLibraryWrites(t *testing.T) {
	for _, version := range []int{1, 2} {
		for _, c := range []compress.Codec{&library.Uncompressed, &library.Snappy, &library.Gzip, &library.Zstd, &library.Brotli, &library.Lz4Raw} {
			t.Run(fmt.Sprint(version, c), func(t *testing.T) {
				data, want := theirFile(700, library.DataPageVersion(version), library.Compression(c), library.PageBufferSize(1000), library.MaxRowsPerRowGroup(300))
				expectRows(t, must(read(data, theirSchema, spec.Config{})), want)
			})
		}
	}
}

func TestSeekRow(t *testing.T) {
	data, want := theirFile(700, library.PageBufferSize(500), library.MaxRowsPerRowGroup(300))
	r := must(newReader(fileOf(data), schemaOf(theirSchema), nil, spec.Config{}))
	for _, row := range []int64{299, 0, 300, 301, 700, 699, 64, 1} {
		must(0, r.SeekRow(row))
		expectRows(t, must(drain(r, 77)), want[row:])
	}
	expectError(t, r.SeekRow(701), "has no row 701")
}

func TestValuesFitExactlyOrFail(t *testing.T) {
	stamp := func(unit format.TimeUnitValue, utc bool) format.SchemaElement {
		return leaf(format.Int64, 0, &format.TimestampType{IsAdjustedToUTC: utc, Unit: format.TimeUnit{Value: unit}})
	}
	older := func(physical format.Type, c deprecated.ConvertedType) format.SchemaElement {
		e := leaf(physical, 0, nil)
		e.ConvertedType, e.Scale = thrift.New(c), thrift.New(int32(1))
		return e
	}
	wide := func(high, low uint64) []byte { return must(binary.Append(nil, binary.BigEndian, [2]uint64{high, low})) }
	decimal, uuid := &format.DecimalType{Scale: 9, Precision: 38}, []byte("\x12\x3e\x45\x67\xe8\x9b\x12\xd3\xa4\x56\x42\x66\x14\x17\x40\x00")
	for _, test := range []struct {
		leaf           format.SchemaElement
		value          []byte
		declared, want string
	}{
		{leaf(format.Int32, 0, &format.IntType{BitWidth: 32}), little(int32(-1)), "int64", "4294967295"},
		{older(format.Int64, deprecated.Uint64), little(int64(-1)), "int64", "! out of range"},
		{older(format.Int64, deprecated.Uint64), little(int64(-1)), "string", `"18446744073709551615"`},
		{leaf(format.Int64, 0, nil), little(int64(1<<53 + 1)), "float64", "! exactly"},
		{leaf(format.Int64, 0, nil), little(int64(86400)), "timestamp(s)", `"1970-01-02T00:00:00Z"`},
		{leaf(format.Double, 0, nil), little(1.5), "int64", "! digits after the point"},
		{leaf(format.Double, 0, nil), little(math.NaN()), "json", "! only a float64"},
		{leaf(format.FixedLenByteArray, 2, &format.Float16Type{}), little(uint16(0xbe00)), "float64", "-1.5"},
		{older(format.Int32, deprecated.Decimal), little(int32(-125)), "decimal(2)", "-12.50"},
		{leaf(format.Int64, 0, &format.DecimalType{Scale: 2}), little(int64(1e18)), "decimal(2)", "! out of range"},
		{leaf(format.FixedLenByteArray, 16, decimal), wide(0, 12_500_000_000), "decimal(2)", "12.50"},
		{leaf(format.FixedLenByteArray, 16, decimal), wide(0, 12_505_000_000), "decimal(2)", "! digits after the point"},
		{leaf(format.FixedLenByteArray, 16, decimal), wide(1, 0), "string", `"18446744073.709551616"`},
		{older(format.ByteArray, deprecated.Decimal), little("\xff"), "decimal(1)", "-0.1"},
		{stamp(&format.NanoSeconds{}, true), little(int64(-1)), "timestamp(s)", `"1969-12-31T23:59:59.999999Z"`},
		{stamp(&format.MicroSeconds{}, false), little(int64(0)), "timestamp", `"1969-12-31T23:00:00Z"`},
		{stamp(&format.MicroSeconds{}, true), little(int64(math.MaxInt64)), "timestamp", "! out of range"},
		{older(format.Int64, deprecated.TimestampMillis), little(int64(1500)), "string", `"1970-01-01T00:00:01.5Z"`},
		{leaf(format.Int96, 0, nil), little(int64(3600e9+1999), int32(julianEpoch+1)), "timestamp", `"1970-01-02T01:00:00.000001Z"`},
		{older(format.Int32, deprecated.Date), little(int32(1)), "timestamp", `"1970-01-01T23:00:00Z"`},
		{older(format.Int32, deprecated.Date), little(int32(1)), "string", `"1970-01-02"`},
		{older(format.Int32, deprecated.TimeMillis), little(int32(3_600_500)), "string", `"01:00:00.5"`},
		{leaf(format.FixedLenByteArray, 16, &format.UUIDType{}), uuid, "string", `"123e4567-e89b-12d3-a456-426614174000"`},
		{leaf(format.ByteArray, 0, &format.EnumType{}), little("red"), "string", `"red"`},
		{leaf(format.ByteArray, 0, &format.StringType{}), little("\xff"), "string", "! not UTF-8"},
		{leaf(format.ByteArray, 0, &format.StringType{}), little("[1]"), "json", "[1]"},
		{leaf(format.ByteArray, 0, &format.JsonType{}), little("[1"), "json", "! not JSON"},
	} {
		t.Run(fmt.Sprint(test.declared, " ", test.want), func(t *testing.T) {
			data := craft([]format.SchemaElement{test.leaf}, 1, format.Uncompressed, dataPage(1, format.Plain, test.value))
			if !strings.HasPrefix(test.want, "!") {
				test.want = `{"v":` + test.want + "}"
			}
			expectRows(t, must(read(data, "v: "+test.declared, option("zone", spec.Value{Zone: time.FixedZone("", 3600)}))), []string{test.want})
		})
	}
}

func TestACharacterSplitBetweenTwoValuesIsInvalid(t *testing.T) {
	data := craft([]format.SchemaElement{leaf(format.ByteArray, 0, nil)}, 3, format.Uncompressed, dataPage(3, format.Plain, little("\xc3", "\xa9", "é")))
	expectRows(t, must(read(data, "v: string", spec.Config{})), []string{"! not UTF-8", "! not UTF-8", `{"v":"é"}`})
}

func TestABadRowLeavesTheOthersInStep(t *testing.T) {
	data := write("", batchOf("n: int64|null, l: [float64|null], s: string", `{"n":1,"l":[1,2],"s":"a"}`, `{"l":[3],"s":"b"}`, `{"n":3,"l":[4,4.5,5],"s":"c"}`,
		`{"n":4,"l":[null],"s":"d"}`, `{"n":5,"l":[6],"s":"e"}`))
	expectRows(t, must(read(data, "s: string, l: [int64], n: int64", spec.Config{})),
		[]string{`{"s":"a","l":[1,2],"n":1}`, "! column n: null; declare it int64|null", "! column l[]: 4.5", "! column l[]: null", `{"s":"e","l":[6],"n":5}`})
}

func TestColumnsMatchByName(t *testing.T) {
	data := write("", variedRows(1, 1))
	r := must(newReader(fileOf(data), schemaOf("items: [{color: string|null, sku: string}], user: json, gone: int64|null, tag: bool, id: int64"),
		[]string{"items", "user", "gone", "id"}, spec.Config{}))
	expectRows(t, must(drain(r, 10)), []string{`{"items":[{"color":null,"sku":"a"},{"color":null,"sku":"b"}],"user":{"id":1,"address":{"city":""}},"gone":null,"tag":null,"id":1}`})
	if got := r.(codec.Warner).Warning(); !strings.HasSuffix(got, ": items[].color, gone") {
		t.Errorf("the warning is %q", got)
	}
	for declared, want := range map[string]string{
		"totl: int64":             "no column totl (did you mean total?)",
		"tag: int64":              "column tag is declared as int64, but the file has STRING; declare it as string",
		"ns: int64":               "declare it as [int64|null]",
		"user: [int64]":           "declare it as {id: int64, address: {city: string|null}}",
		"id: {a: int64}":          "column id.a is declared as a member of an object",
		"items: [{x: json|null}]": "but the file has a list",
	} {
		_, err := read(data, declared, spec.Config{})
		if expectError(t, err, want); !codec.Halts(err) {
			t.Errorf("%s: %v is no SetupError", declared, err)
		}
	}
}

func TestListsOfOlderWriters(t *testing.T) {
	type elements = []format.SchemaElement
	list, number := element("v", format.Required, 1, &format.ListType{}), element("n", format.Required, 0, nil)
	group := func(name string, members int) format.SchemaElement {
		return element(name, format.Repeated, members, nil)
	}
	oldMap := element("v", format.Required, 1, nil)
	oldMap.ConvertedType.Set(deprecated.MapKeyValue)
	for _, test := range []struct {
		schema         elements
		described, row string
	}{
		{elements{group("v", 0)}, "[int64]", "[1,2]"},
		{elements{group("v", 1), number}, "[{n: int64}]", `[{"n":1},{"n":2}]`},
		{elements{list, group("element", 0)}, "[int64]", "[1,2]"},
		{elements{list, group("bag", 1), number}, "[int64]", "[1,2]"},
		{elements{list, group("array", 1), number}, "[{n: int64}]", `[{"n":1},{"n":2}]`},
		{elements{list, group("v_tuple", 1), number}, "[{n: int64}]", `[{"n":1},{"n":2}]`},
		{elements{list, group("element", 2), number, element("m", format.Required, 0, nil)}, "[{n: int64, m: int64}]", `[{"n":1,"m":1},{"n":2,"m":2}]`},
		{elements{oldMap, group("map", 2), number, element("m", format.Required, 0, nil)}, `{"*": int64}`, `{"1":1,"2":2}`},
	} {
		data := craft(test.schema, 1, format.Uncompressed, dataPage(2, format.Plain, run(1, 0, 1, 1), run(2, 1), little(int32(1), int32(2))))
		if got := must(describeFile(fileOf(data))).String(); got != "{v: "+test.described+"}" {
			t.Errorf("described as %s, want %s", got, test.described)
		}
		expectRows(t, must(read(data, "v: "+test.described, spec.Config{})), []string{`{"v":` + test.row + "}"})
	}
}

// A list of lists from parquet-avro, or from Spark's legacy mode, was called damaged.
func TestNestedListsOfOlderWriters(t *testing.T) {
	type elements = []format.SchemaElement
	list, number := element("v", format.Required, 1, &format.ListType{}), element("n", format.Required, 0, nil)
	page := dataPage(4, format.Plain, run(1, 0, 1, 2, 1, 1, 1, 0), run(4, 2), little(int32(7), int32(8), int32(9), int32(5)))
	inner, plain := element("array", format.Repeated, 1, &format.ListType{}), []string{"[[7,8],[9]]", "[[5]]"}
	for _, test := range []struct {
		schema    elements
		described string
		rows      []string
	}{
		{elements{list, inner, element("array", format.Repeated, 0, nil)}, "[[int64]]", plain},
		{elements{list, inner, element("list", format.Repeated, 1, nil), number}, "[[int64]]", plain},
		{elements{list, element("array", format.Repeated, 1, &format.MapType{}), element("key_value", format.Repeated, 2, nil), number, element("m", format.Required, 0, nil)},
			`[{"*": int64}]`, []string{`[{"7":7,"8":8},{"9":9}]`, `[{"5":5}]`}},
	} {
		data := craft(test.schema, 2, format.Uncompressed, page)
		if got := must(describeFile(fileOf(data))).String(); got != "{v: "+test.described+"}" {
			t.Errorf("described as %s, want %s", got, test.described)
		}
		for _, declared := range []string{test.described, "json"} {
			expectRows(t, must(read(data, "v: "+declared, spec.Config{})), []string{`{"v":` + test.rows[0] + "}", `{"v":` + test.rows[1] + "}"})
		}
	}
}

func TestAColumnOfNullsReadsAsAnyType(t *testing.T) {
	data := craft([]format.SchemaElement{element("v", format.Optional, 0, &format.NullType{})}, 1, format.Uncompressed, dataPage(1, format.Plain, run(1, 0)))
	for _, declared := range []string{"bool|null", "timestamp|null", "[int64]", `{"*": string}`, "{a: int64|null}"} {
		if rows, err := read(data, "v: "+declared, spec.Config{}); err != nil || len(rows) != 1 || !strings.Contains(rows[0], "null") {
			t.Errorf("as %s: %q and %v", declared, rows, err)
		}
	}
}

// parquet-java writes no bytes for the values of such a page, on which Snappy fails.
func TestACompressedPageOfNulls(t *testing.T) {
	page := rawPage{pageHeader{Type: format.DataPageV2, V2: thrift.New(dataHeaderV2{Slots: 2, DefBytes: 2})}, run(2, 0)[4:]}
	data := craft([]format.SchemaElement{element("v", format.Optional, 0, nil)}, 2, format.Snappy, page)
	expectRows(t, must(read(data, "v: int64|null", spec.Config{})), []string{`{"v":null}`, `{"v":null}`})
}

// metered counts the reads of a file.
type metered struct {
	io.ReaderAt
	calls, bytes int
	err          error
}

func (m *metered) ReadAt(p []byte, off int64) (int, error) {
	if m.calls, m.bytes = m.calls+1, m.bytes+len(p); m.err != nil {
		return 0, m.err
	}
	return m.ReaderAt.ReadAt(p, off)
}

func numbers(columns, rows int) *columnar.Batch {
	b := &columnar.Batch{Rows: rows}
	var declared []string
	values := make([]int64, rows)
	for i := range values {
		values[i] = int64(i)
	}
	for i := range columns {
		declared, b.Cols = append(declared, fmt.Sprintf("c%d: int64", i)), append(b.Cols, columnar.Integers(columnar.Type{Kind: columnar.Int64}, values))
	}
	b.Schema = schemaOf(strings.Join(declared, ", "))
	return b
}

func countRows(r codec.FileReader) (rows int, err error) {
	for {
		b, err := r.Read(4096, func(int64, error) {})
		if err != nil {
			return rows, err
		}
		rows += b.Rows
	}
}

func TestFewReadsOfOnlyTheUsedColumns(t *testing.T) {
	b := numbers(8, 10_000)
	data := write("none", b, b, b, b, b, b)
	for _, test := range []struct {
		want         []string
		calls, bytes int
	}{{nil, 2, len(data)}, {[]string{"c1", "c2"}, 7, len(data) / 4}, {[]string{}, 1, 0}} {
		m := &metered{ReaderAt: bytes.NewReader(data)}
		rows, _ := countRows(must(newReader(codec.File{ReaderAt: m, Size: int64(len(data))}, b.Schema, test.want, spec.Config{})))
		if rows != 60_000 || m.calls > test.calls || m.bytes > test.bytes+tailBytes {
			t.Errorf("%v: %d rows in %d reads of %d bytes; want at most %d of %d", test.want, rows, m.calls, m.bytes, test.calls, test.bytes+tailBytes)
		}
	}
}

func allocated(do func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	do()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

func TestALargeChunkIsReadInWindowsAndSurvivesAnOutage(t *testing.T) {
	testseed.Long(t) // with the race detector, a growing buffer is allocated twice
	b := numbers(1, 4_000_000)
	data := write("none", b)
	m := &metered{ReaderAt: bytes.NewReader(data)}
	r := must(newReader(codec.File{ReaderAt: m, Size: int64(len(data))}, b.Schema, nil, spec.Config{}))
	var rows int
	if used := allocated(func() { rows, _ = countRows(r) }); rows != b.Rows || used > len(data)/2 || m.calls > 6 {
		t.Errorf("%d rows took %d reads and %d bytes of memory", rows, m.calls, used)
	}
	must(0, r.SeekRow(0))
	must(r.Read(10, nil))
	m.err = codec.ErrTransient
	if _, err := countRows(r); !errors.Is(err, codec.ErrTransient) {
		t.Fatalf("the outage is reported as %v", err)
	}
	m.err = nil
	must(0, r.SeekRow(r.Row()))
	if row, got := r.Row(), must(r.Read(1, nil)); row == 0 || columnar.Int64s(got.Cols[0])[0] != row {
		t.Errorf("row %d is %v", row, got.Cols[0])
	}
}

// A column that was renamed from price to Price read as null.
func TestAColumnInAnotherSpellingIsRefused(t *testing.T) {
	data := write("snappy", batchOf("Price: int64", `{"Price":1}`))
	_, err := read(data, "price: int64|null", spec.Config{})
	expectError(t, err, "no column price, but it has Price")
	if _, err := read(data, "price: int64|null, Price: int64|null", spec.Config{}); err != nil {
		t.Error(err)
	}
}
