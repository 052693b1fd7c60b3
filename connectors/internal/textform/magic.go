package textform

import (
	"bytes"
	"compress/bzip2"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// Compression is a compression format, detected by its magic number.
type Compression struct {
	Name       string
	magic      string
	Decompress func(io.Reader) (io.ReadCloser, error)
	extension  string
	// NewCompressor is nil if the format is only read.
	NewCompressor func() (Compressor, error)
}

// Compressor writes one member of a compressed file after each Reset. Members that follow each other are a valid file.
type Compressor interface {
	io.WriteCloser
	Reset(io.Writer)
}

var compressions = []Compression{
	{"gzip", "\x1f\x8b\x08", func(r io.Reader) (io.ReadCloser, error) { return gzip.NewReader(r) },
		".gz", func() (Compressor, error) { return gzip.NewWriter(nil), nil }},
	{"zstd", "\x28\xb5\x2f\xfd", func(r io.Reader) (io.ReadCloser, error) {
		d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
		if err != nil {
			return nil, err
		}
		return d.IOReadCloser(), nil
	}, ".zst", func() (Compressor, error) {
		return zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithZeroFrames(true))
	}},
	{"bzip2", "BZh", func(r io.Reader) (io.ReadCloser, error) { return io.NopCloser(bzip2.NewReader(r)), nil }, ".bz2", nil},
}

// maxWindow limits a zstd file's window to the zstd command's default.
const maxWindow = 128 << 20

// bzipBlock starts the first block of a non-empty bzip2 file. Checking it lets text start with BZh.
const bzipBlock = "1AY&SY"

// CompressionOf returns the compression of a file that starts with head, or nil.
func CompressionOf(head []byte) *Compression {
	for i, p := range compressions {
		if bytes.HasPrefix(head, []byte(p.magic)) && (p.Name != "bzip2" || len(head) >= 10 && string(head[4:10]) == bzipBlock) {
			return &compressions[i]
		}
	}
	return nil
}

// binaryFormats lists data and archive formats that are not text, with advice on reading them.
var binaryFormats = []struct{ magic, name, advice string }{
	{"PK\x03\x04", "a zip archive, or a workbook such as .xlsx", "unpack the archive (unzip -p FILE > rows.csv), or save the workbook as CSV"},
	{"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", "a workbook or document of older Office programs", "save it as CSV"},
	{"PAR1", "a Parquet file", "read it with format: parquet"},
	{"Obj\x01", "an Avro file", "read it with format: avro"},
	{"ARROW1", "an Arrow file", "export it as CSV or JSON lines"},
	{"SQLite format 3\x00", "a SQLite database", "export a table: sqlite3 -csv -header FILE 'select * from t' > rows.csv"},
	{"\xfd7zXZ\x00", "compressed with xz", "unpack it: xz -dk FILE"},
	{"\x04\x22\x4d\x18", "compressed with lz4", "unpack it: lz4 -d FILE"},
	{"\xff\x06\x00\x00sNaPpY", "compressed with snappy", "unpack it"},
	{"7z\xbc\xaf\x27\x1c", "a 7z archive", "unpack it: 7z x FILE"},
	{"Rar!\x1a\x07", "a RAR archive", "unpack it"},
	{"%PDF-", "a PDF document", "export its table as CSV"},
	{"\xff\xfe\x00\x00", "text in UTF-32", "convert it: iconv -f UTF-32 -t UTF-8 FILE > rows.txt"},
	{"\x00\x00\xfe\xff", "text in UTF-32", "convert it: iconv -f UTF-32 -t UTF-8 FILE > rows.txt"},
}

// A tar archive has tarMagic at tarOffset.
const (
	tarMagic  = "ustar"
	tarOffset = 257
)

// checkText returns an error if head starts a known format that is not text.
func checkText(head []byte) error {
	for _, k := range binaryFormats {
		if bytes.HasPrefix(head, []byte(k.magic)) {
			return fmt.Errorf("is %s, not text: %s", k.name, k.advice)
		}
	}
	if len(head) > tarOffset && bytes.HasPrefix(head[tarOffset:], []byte(tarMagic)) {
		return fmt.Errorf("is a tar archive, not text: unpack it (tar -xf FILE), and name the files in it")
	}
	return nil
}

// Undecided reports whether head is an incomplete prefix of a magic number or byte order mark.
func Undecided(head []byte) bool {
	if len(head) == 0 {
		return true
	}
	if bytes.HasPrefix(head, []byte("BZh")) && len(head) < 10 && !bytes.Contains(head, []byte{'\n'}) {
		return true
	}
	begins := func(magic string) bool { return len(head) < len(magic) && strings.HasPrefix(magic, string(head)) }
	for _, p := range compressions {
		if begins(p.magic) {
			return true
		}
	}
	for _, k := range binaryFormats {
		if begins(k.magic) {
			return true
		}
	}
	return false
}
