package file

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/unicode"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/spec"
)

// encodedSource reads lines of a declared encoding.
func encodedSource(t *testing.T, dir, path, encoding string, follow bool) connectors.Source {
	t.Helper()
	cfg := config(path, follow, 1<<20)
	cfg.Values["encoding"] = spec.Value{Type: spec.String, Text: encoding}
	plan, err := SourceSpec.Plan(connectors.SourceInput{Name: "in", Config: cfg, Format: format("lines")})
	if err != nil {
		t.Fatal(err)
	}
	s, err := plan.New(connectors.Env{Dir: dir}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func zipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := io.WriteString(w, text)
	if err := errors.Join(err, w.Close()); err != nil {
		panic(err) // a buffer takes all
	}
	return b.String()
}

func zstandard(text string) string {
	w, err := zstd.NewWriter(nil)
	if err != nil {
		panic(err) // without options there is none
	}
	return string(w.EncodeAll([]byte(text), nil))
}

// TestText reads one text in the ways in which programs save it.
func TestText(t *testing.T) {
	const text = "günstig\n\nzwei €\n𝄞 drei"
	want := []string{"1 günstig", "2 ", "3 zwei €", "4 𝄞 drei", "end: EOF"}
	le, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	be, err := unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	western, err := charmap.Windows1252.NewEncoder().String("günstig\n\nzwei €\n")
	if err != nil {
		t.Fatal(err)
	}
	kanji, err := japanese.ShiftJIS.NewEncoder().String("表\n\n能")
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name, content, encoding string
		want                    []string
	}{
		{"UTF-8", text, "", want},
		{"with a mark", "\ufeff" + text, "", want},
		{"CR LF", strings.ReplaceAll(text, "\n", "\r\n"), "", want},
		{"CR alone", strings.ReplaceAll(text, "\n", "\r"), "", want},
		{"UTF-16, little end first", le, "", want},
		{"zeros after a power cut", "a\n\x00\x00\x00\nb", "", []string{"1 a", "2 \x00\x00\x00", "3 b", "end: EOF"}},
		{"UTF-16, CR alone", strings.ReplaceAll(le, "\n\x00", "\r\x00"), "", want},
		{"UTF-16, named", be, "utf-16be", want},
		{"UTF-16, little end first, named", le[2:], "utf-16le", want},
		{"a mark and another name", le, "windows-1252", want},
		{"Windows-1252", western, "windows-1252", []string{"1 günstig", "2 ", "3 zwei €", "end: EOF"}},
		{"Latin-1 is that", western, "latin1", []string{"1 günstig", "2 ", "3 zwei €", "end: EOF"}},
		{"Shift JIS", kanji, "Shift_JIS", []string{"1 表", "2 ", "3 能", "end: EOF"}},
		{"gzip", zipped(text), "", want},
		{"gzip in two members", zipped(text[:7]) + zipped(text[7:]), "", want},
		{"gzip, UTF-16", zipped(le), "", want},
		{"zstd in two frames", zstandard(text[:9]) + zstandard(text[9:]), "", want},
		{"begins like bzip2", "BZh9 flight\n", "", []string{"1 BZh9 flight", "end: EOF"}},
		{"empty", "", "", []string{"end: EOF"}},
		{"a mark alone", "\ufeff", "", []string{"end: EOF"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			put(t, dir, "f", test.content)
			if got := readFile(t, encodedSource(t, dir, "f", test.encoding, false)); !slices.Equal(got, test.want) {
				t.Errorf("read %q", got)
			}
		})
	}
}

// TestTextResumes resumes from every position in text that is decoded.
func TestTextResumes(t *testing.T) {
	rows := testseed.Size(5000, 30_000)
	var text strings.Builder
	for i := range rows {
		fmt.Fprintf(&text, "%d: 語 é 𝄞 %s\n", i, strings.Repeat("x", i%50))
	}
	encoded, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text.String())
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{"UTF-16": encoded, "gzip": zipped(text.String()), "gzip, UTF-16": zipped(encoded)} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			put(t, dir, "f", content)
			connectortest.TestSource(t, connectortest.Source{
				Rows: rows, New: func(t *testing.T) connectors.Source { return encodedSource(t, dir, "f", "", false) },
			})
		})
	}
}

// TestCutShort: the rows of a compressed file that is not whole come once, and the rest
// when it is.
func TestCutShort(t *testing.T) {
	r := newRuns(t, "a.gz")
	var text strings.Builder
	for i := range testseed.Size(50_000, 200_000) {
		fmt.Fprintln(&text, i*i)
	}
	whole := zipped(text.String())
	put(t, r.dir, "a.gz", whole[:len(whole)/2])
	first := strings.Fields(r.run())
	begun := slices.Index(first, "error:the")
	if begun < 10_000 || !strings.Contains(strings.Join(first[begun:], " "), "the file is truncated: the gzip data ends early") {
		t.Fatalf("%d rows, then %.200q", begun, first[max(begun, 0):])
	}
	put(t, r.dir, "a.gz", whole)
	rows := append(first[:begun], strings.Fields(r.run())...)
	if !slices.Equal(rows, strings.Fields(text.String())) {
		t.Errorf("%d rows came", len(rows))
	}
}

func TestForeignFiles(t *testing.T) {
	dir := t.TempDir()
	for _, test := range []struct{ content, want string }{
		{"PK\x03\x04\x14\x00", "is a zip archive, or a workbook such as .xlsx, not text: unpack"},
		{"PAR1\x15\x04", "is a Parquet file"},
		{"\xfd7zXZ\x00\x00", "is compressed with xz, not text: unpack it: xz -dk FILE"},
		{"\xff\xfe\x00\x00a\x00\x00\x00", "is text in UTF-32"},
		{"a\x00\n\x00", "like UTF-16 without a byte order mark; name its encoding at the source, as in encoding: utf-16le"},
		{zipped("\x00a\x00\n"), "encoding: utf-16be"},
		{zipped(strings.Repeat("\x00", 257) + "ustar\x0000"), "is a tar archive"},
	} {
		put(t, dir, "f", test.content)
		s := newTestSource(t, dir, "f", "lines", nil, false, 100)
		splits, err := s.Splits(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Open(t.Context(), splits[0], nil); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%.10q: %v, want %s", test.content, err, test.want)
		}
	}
}

func TestUnknownEncoding(t *testing.T) {
	for name, want := range map[string]string{"klingon": `unknown encoding "klingon"`, "iso-2022-jp": "is not supported"} {
		cfg := config("f", false, 100)
		cfg.Values["encoding"] = spec.Value{Type: spec.String, Text: name}
		if _, err := SourceSpec.Plan(connectors.SourceInput{Config: cfg, Format: format("lines")}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestHome(t *testing.T) {
	t.Setenv("HOME", "/home/anna")
	dir := t.TempDir()
	for path, want := range map[string]string{"~/x.csv": "/home/anna/x.csv", "~": "/home/anna", "~x": dir + "/~x", "a/~/b": dir + "/a/~/b", "/x": "/x"} {
		if got, err := lake.Absolute(dir, path); err != nil || got != want {
			t.Errorf("%s is %s, %v; want %s", path, got, err, want)
		}
	}
	if err := os.Mkdir(dir+"/~", 0o755); err != nil {
		t.Fatal(err)
	}
	if got, err := lake.Absolute(dir, "~/x"); err != nil || got != dir+"/~/x" {
		t.Errorf("with a directory ~: %s, %v", got, err)
	}
}
