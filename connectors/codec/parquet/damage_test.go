package parquet

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/snappy"
	library "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/spec"
)

func TestFilesThatLieAreRefusedCheaply(t *testing.T) {
	number := []format.SchemaElement{element("v", format.Required, 0, nil)}
	one := func(compression format.CompressionCodec, pages ...rawPage) []byte {
		return craft(number, 1, compression, pages...)
	}
	claiming := func(bytes int32, body []byte) rawPage {
		p := dataPage(1, format.Plain, body)
		p.Bytes = bytes
		return p
	}
	good, zeros := dataPage(1, format.Plain, little(int32(1))), make([]byte, 8<<20)
	corrupt := good
	corrupt.CRC.Set(1)
	dictionary := rawPage{pageHeader{Type: format.DictionaryPage, Dictionary: thrift.New(format.DictionaryPageHeader{NumValues: 1})}, little(int32(1))}
	deep := append(slices.Repeat([]format.SchemaElement{element("v", format.Optional, 1, nil)}, 300), number...)
	longNames := append([]format.SchemaElement{element(strings.Repeat("v", 100_000), format.Required, 1000, nil)}, slices.Repeat(number, 1000)...)
	empty := claiming(maxPageBytes, nil)
	empty.V1.V.Slots = 0
	for name, test := range map[string]struct {
		data []byte
		want string
	}{
		"empty":          {nil, "not a Parquet file"},
		"cut off":        {one(0, good)[:30], "incomplete"},
		"encrypted":      {[]byte("PARE\x00\x00\x00\x00PARE"), "encrypted"},
		"long footer":    {[]byte("PAR1\xff\xff\xff\x7fPAR1"), "longer than the file"},
		"deep footer":    {withFooter([]byte(magic), bytes.Repeat([]byte{0xfc}, 1<<20)), "nested too deeply"},
		"many groups":    {withFooter([]byte(magic), []byte("\x49\xfc\xff\xff\xff\x7f")), "more than 131072"},
		"deep schema":    {craft(deep, 1, 0, good), "more than 64 levels"},
		"long names":     {craft(longNames, 1, 0, good), "columns take more than"},
		"empty pages":    {one(format.Zstd, empty, empty), "fewer rows"},
		"dictionaries":   {one(0, dictionary, dictionary), "follows another page"},
		"large page":     {one(format.Snappy, claiming(1<<30, nil)), "write smaller pages"},
		"many values":    {one(0, dataPage(1<<30, format.Plain)), "write smaller pages"},
		"missing values": {one(0, dataPage(1<<24, format.Plain)), "fewer values"},
		"snappy bomb":    {one(format.Snappy, claiming(4, snappy.Encode(nil, zeros))), "another size"},
		"gzip bomb":      {one(format.Gzip, claiming(4, must(compressors["gzip"].Encode(nil, zeros)))), "another size"},
		"zstd bomb":      {one(format.Zstd, claiming(4, must(compressors["zstd"].Encode(nil, zeros)))), "damaged"},
		"delta bomb":     {one(0, dataPage(1, format.DeltaBinaryPacked, []byte("\x80\x01\x04\xff\xff\xff\xff\x07\x00"))), "fewer values"},
		"checksum":       {one(0, corrupt), "checksum"},
		"no dictionary":  {one(0, dataPage(1, format.RLEDictionary, []byte{1, 2, 0})), "dictionary lacks"},
		"no entry":       {one(0, dictionary, dataPage(1, format.RLEDictionary, []byte{1, 2, 1})), "dictionary lacks"},
		"fewer rows":     {craft(number, 2, 0, good), "fewer rows"},
		"more rows":      {one(0, good, good), "more values"},
		"lzo":            {one(format.LZO, good), "LZO is not supported"},
	} {
		t.Run(name, func(t *testing.T) {
			var err error
			if used := allocated(func() { _, err = read(test.data, "v: int64", spec.Config{}) }); used > 4<<20 {
				t.Errorf("%d bytes were allocated", used)
			}
			expectError(t, err, test.want)
		})
	}
}

func TestRepeatedValuesBoundRowsAndBatches(t *testing.T) {
	testseed.Slow(t)
	const n = 5000
	text := leaf(format.ByteArray, 0, nil)
	dictionary := rawPage{pageHeader{Type: format.DictionaryPage, Dictionary: thrift.New(format.DictionaryPageHeader{NumValues: 1})}, little(strings.Repeat("x", 1<<20))}
	indexes := binary.AppendUvarint([]byte{0}, n<<1)
	r := must(newReader(fileOf(craft([]format.SchemaElement{text}, n, 0, dictionary, dataPage(n, format.RLEDictionary, indexes))), schemaOf("v: string"), nil, spec.Config{}))
	if b := must(r.Read(n, nil)); b.Rows > 2*batchBytes>>20 {
		t.Errorf("a batch has %d rows of 1 MiB", b.Rows)
	}
	text.RepetitionType.Set(format.Repeated)
	_, err := read(craft([]format.SchemaElement{text}, 1, 0, dictionary, dataPage(n, format.RLEDictionary, run(1, 0, n-1, 1), run(n, 1), indexes)), "v: [string]", spec.Config{})
	expectError(t, err, "a row has more than 64 MiB")
}

func TestAPanicIsAnError(t *testing.T) {
	f := fileOf(write("", variedRows(0, 1)))
	f.ReaderAt = nil
	if _, err := describeFile(f); !errors.Is(err, errPanic) {
		t.Errorf("the error is %v", err)
	}
}

func seedFiles() (files [][]byte) {
	for _, version := range []int{1, 2} {
		data, _ := theirFile(40, library.DataPageVersion(version), library.Compression(&library.Uncompressed))
		files = append(files, withoutChecksums(data))
	}
	return append(files, withoutChecksums(write("none", variedRows(0, 40))), withoutChecksums(write("snappy", variedRows(0, 40))))
}

// withoutChecksums lets damage reach the decoders. It turns each page's checksum into a field of another
// type, which is skipped.
func withoutChecksums(data []byte) []byte {
	for _, c := range must(openFile(fileOf(data))).groups[0].Chunks {
		for at := c.extent(); at.from < at.to; {
			var h pageHeader
			n := must(unmarshal(data[at.from:], &h))
			w := thriftWalker{rest: data[at.from:]}
			for range 3 {
				w.value(thrift.Type(w.byte()&15), 0)
			}
			if h.CRC.Valid {
				w.rest[0] = w.rest[0]&0xf0 | byte(thrift.I64)
			}
			at.from += int64(n) + int64(h.StoredBytes)
		}
	}
	return data
}

// readAnything reads a file as it describes itself, and returns its first rows.
func readAnything(t *testing.T, data []byte) (rows int) {
	schema, err := describeFile(fileOf(data))
	if err == nil {
		r, failed := newReader(fileOf(data), schema, nil, spec.Config{})
		for err = failed; err == nil && r.Row() < 1000; {
			if b, failed := r.Read(100, func(int64, error) {}); failed == nil {
				rows += len(asJSON(b))
			} else {
				err = failed
			}
		}
	}
	if errors.Is(err, errPanic) {
		t.Fatal(err)
	}
	return rows
}

func FuzzRead(f *testing.F) {
	for _, data := range seedFiles() {
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) { readAnything(t, data) })
}

func TestMutatedFilesNeverPanic(t *testing.T) {
	rng, files, survivors := rand.New(rand.NewPCG(testseed.Get(t), 0)), seedFiles(), 0
	for range testseed.Size(300, 5000) {
		data := slices.Clone(files[rng.IntN(len(files))])
		for range 1 + rng.IntN(3) {
			data[rng.IntN(len(data))] = []byte{0, 1, 0x7f, 0xff, byte(rng.Uint32())}[rng.IntN(5)]
		}
		if readAnything(t, data) > 0 {
			survivors++
		}
	}
	if survivors == 0 {
		t.Error("no mutation got as far as the values")
	}
}
