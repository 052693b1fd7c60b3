package avro

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/avro"
	"github.com/twmb/avro/ocf"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registrytest"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/spec"
)

func fileOf(data []byte) codec.File {
	return codec.File{ReaderAt: bytes.NewReader(data), Size: int64(len(data))}
}

// libraryFile returns the rows 0 to 9 in blocks of four. Row 5 is null.
func libraryFile(o ...ocf.WriterOpt) []byte {
	var out bytes.Buffer
	w := must(ocf.NewWriter(&out, must(avro.Parse(quotes(oneField("['null','long']")))), append(o, ocf.WithBlockCount(4))...))
	for _, v := range []any{0, 1, 2, 3, 4, nil, 6, 7, 8, 9} {
		must(0, w.Encode(map[string]any{"v": v}))
	}
	must(0, w.Close())
	return out.Bytes()
}

// readFile returns the rows from one on as number=value, and those that failed as number!.
func readFile(f codec.File, from int64) (string, error) {
	r, err := openFile(f, columns("v: int64"), nil, spec.Config{})
	if err == nil {
		err = r.SeekRow(from)
	}
	var rows []string
	for err == nil && len(rows) < 100 {
		b, readErr := r.Read(3, func(row int64, _ error) { rows = append(rows, fmt.Sprint(row, "!")) })
		for i := 0; readErr == nil && i < b.Rows; i++ {
			rows = append(rows, fmt.Sprint(b.Pos.Offset[i], "=", b.Cols[0].ValueStr(i)))
		}
		err = readErr
	}
	if slices.Sort(rows); err == io.EOF {
		err = nil
	}
	return strings.Join(rows, " "), err
}

var libraryRows = strings.Fields("0=0 1=1 2=2 3=3 4=4 5! 6=6 7=7 8=8 9=9")

func TestReadTheLibrarysFilesFromEveryRow(t *testing.T) {
	for _, data := range [][]byte{libraryFile(), libraryFile(ocf.WithCodec(ocf.DeflateCodec(6))), libraryFile(ocf.WithCodec(ocf.SnappyCodec())),
		libraryFile(ocf.WithCodec(ocf.MustZstdCodec(nil, nil))), libraryFile(ocf.WithMetadata(map[string][]byte{"large": make([]byte, 3*firstRead)}))} {
		for from := range len(libraryRows) + 1 {
			got, err := readFile(fileOf(data), int64(from))
			expect(t, from, got, err, strings.Join(libraryRows[from:], " "))
		}
		_, err := readFile(fileOf(data), 11)
		expect(t, "beyond the end", "", err, "!has 10 rows")
		expect(t, "the columns", must(describeFile(fileOf(data))).String(), nil, "{v: int64|null}")
	}
}

func TestLibraryReadsOurFiles(t *testing.T) {
	b := batch(allColumns, slices.Repeat(allRows, 100)...)
	const batches = 40 // several blocks
	for _, compression := range compressionField.Values {
		write := func() []byte {
			var out bytes.Buffer
			w := must(newFileWriter(&out, b.Schema, registrytest.Config(options{"compression": compression})))
			for range batches {
				must(0, w.Write(b, func(_ int32, err error) { t.Error(err) }))
			}
			must(0, w.Close())
			return out.Bytes()
		}
		data := write()
		if !bytes.Equal(data, write()) {
			t.Errorf("%s: the same rows give other bytes", compression)
		}
		library, rows := must(ocf.NewReader(bytes.NewReader(data))), 0
		for v := any(nil); library.Decode(&v) == nil; v = nil {
			rows++
		}
		must(0, library.Close())
		r := must(openFile(fileOf(data), b.Schema, nil, spec.Config{}))
		must(0, r.SeekRow(batches*200-2))
		expect(t, compression, fmt.Sprint(rows, show(must(r.Read(9, nil)))), nil, fmt.Sprint(batches*200, strings.Join(allRows, " ")))
	}
}

func TestColumnsThatAFileCannotGive(t *testing.T) {
	open := func(declared string) (codec.FileReader, error) {
		return openFile(fileOf(libraryFile()), columns(declared), nil, spec.Config{})
	}
	_, err := open("v: int64, w: int64")
	expectSetup(t, err, "no field w")
	_, err = open("v: bool|null")
	expectSetup(t, err, "cannot be read as bool")
	r := must(open("v: int64, w: int64|null"))
	expect(t, "the warning", r.(codec.Warner).Warning(), nil, "a file lacks columns, which are null in its rows: w")
}

func TestFileWithoutRows(t *testing.T) {
	var out bytes.Buffer
	must(0, must(newFileWriter(&out, columns("v: int64"), spec.Config{})).Close())
	got, err := readFile(fileOf(out.Bytes()), 0)
	expect(t, "its rows", got, err, "")
}

func TestDamagedFiles(t *testing.T) {
	plain, checked := libraryFile(), libraryFile(ocf.WithCodec(ocf.SnappyCodec()))
	first := must(openContainer(fileOf(plain))).first
	changed := func(data []byte, at int64, to ...byte) []byte { return slices.Concat(data[:at], to, data[at+1:]) }
	for want, data := range map[string][]byte{
		"0=0 1! 2! 3! 4=4 5! 6=6 7=7 8=8 9=9":  changed(plain, first+4, 9),
		"0=0 1=1 2=2 3=3 4=4 5! 6=6 7=7 8! 9!": changed(checked, int64(len(checked)-syncSize-1), ^checked[len(checked)-syncSize-1]),
		"!not an Avro container":               []byte("PAR1"),
		"!header is damaged":                   plain[:first-1],
		"!the file ends within it":             plain[:len(plain)-1],
		"!no sync marker":                      changed(plain, int64(len(plain)-1), ^plain[len(plain)-1]),
		"!the limit is 16777216 rows":          changed(plain, first, 0xfe, 0xff, 0xff, 0x7f),
		"!larger than 128 MiB":                 changed(plain, first+1, 0xfe, 0xff, 0xff, 0xff, 0x7f),
		`!compressed with "xz"`:                bytes.Replace(checked, []byte("\x0csnappy"), []byte("\x04xz"), 1),
	} {
		got, err := readFile(fileOf(data), 0)
		expect(t, want, got, err, want)
	}
}

type unavailable struct{}

func (unavailable) ReadAt([]byte, int64) (int, error) { return 0, codec.ErrTransient }

func TestOutageOfAFileStaysTransient(t *testing.T) {
	if _, err := readFile(codec.File{ReaderAt: unavailable{}, Size: 100}, 0); !errors.Is(err, codec.ErrTransient) {
		t.Errorf("got %v", err)
	}
}

// checkFile requires that reading from the second row on agrees with reading from the first.
func checkFile(t *testing.T, data []byte) {
	all, err := readFile(fileOf(data), 0)
	rest, restErr := readFile(fileOf(data), 1)
	if rows := strings.Fields(all); err == nil && len(rows) > 0 && len(rows) < 100 && (restErr != nil || rest != strings.Join(rows[1:], " ")) {
		t.Fatalf("%x has the rows %s, but from the second on %s, %v", data, all, rest, restErr)
	}
}

func TestMutatedFiles(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, file := range [][]byte{libraryFile(), libraryFile(ocf.WithCodec(ocf.SnappyCodec())), libraryFile(ocf.WithCodec(ocf.DeflateCodec(6)))} {
		for range testseed.Size(300, 3000) {
			data := bytes.Clone(file)
			data[rng.IntN(len(data))] = byte(rng.Uint32())
			checkFile(t, data)
		}
	}
}

func FuzzFile(f *testing.F) {
	f.Add(libraryFile())
	f.Add(libraryFile(ocf.WithCodec(ocf.SnappyCodec())))
	f.Fuzz(checkFile)
}
