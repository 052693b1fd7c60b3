// Package textform detects how a file holds its text: compression, encoding and line endings.
package textform

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/operators/spec"
)

// Form describes a file's encoding and line endings. The zero value is UTF-8 with LF or CR LF.
type Form struct {
	Mark    int                   // length of the byte order mark
	Decoder transform.Transformer // converts to UTF-8; nil if not needed
	OnlyCR  bool                  // lines end with CR alone
}

// The options of a source that reads text.
var (
	MaxLineField  = spec.Field{Name: "max_line", Type: spec.Size, Default: "1MiB", Min: "1", Max: "64MiB", Doc: "a longer row is an error row"}
	EncodingField = spec.Field{Name: "encoding", Type: spec.String,
		Doc: "the encoding of text that is neither UTF-8 nor UTF-16 with a mark, by its WHATWG name, such as windows-1252"}
)

var (
	utf16LE = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	utf16BE = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
)

var marks = []struct {
	bytes    string
	encoding encoding.Encoding // nil: UTF-8
}{
	{"\xef\xbb\xbf", nil},
	{"\xff\xfe", utf16LE},
	{"\xfe\xff", utf16BE},
}

// MaxHeadBytes is the highest max_line, and how far the end of a header is searched.
const MaxHeadBytes = 64 << 20

// ErrLongHead is the error of a text whose header does not end within MaxHeadBytes.
var ErrLongHead = fmt.Errorf("its first %d MiB hold no complete line of column names: check the format", MaxHeadBytes>>20)

// LineSearch is how many bytes are searched for an LF before CR line endings are assumed.
const LineSearch = 64 << 10

// Of detects the form of text that starts with head. whole means that head is all of it.
// declared, if not nil, applies if there is no byte order mark. ok is false if head is too short.
func Of(head []byte, whole bool, declared encoding.Encoding) (f Form, ok bool) {
	used := declared
	for _, m := range marks {
		if bytes.HasPrefix(head, []byte(m.bytes)) {
			f.Mark, used = len(m.bytes), m.encoding
			break
		}
		if !whole && strings.HasPrefix(m.bytes, string(head)) {
			return Form{}, false
		}
	}
	text := head[f.Mark:]
	if used == nil && f.Mark == 0 {
		if bytes.IndexByte(text, 0) >= 0 && len(text) < 4 && !whole {
			return Form{}, false
		}
		used = unmarkedUTF16(text)
	}
	if used != nil {
		f.Decoder = used.NewDecoder()
		text = decodeHead(f.Decoder, text)
	}
	if bytes.IndexByte(text, '\n') < 0 && bytes.IndexByte(text, '\r') >= 0 {
		if !whole && len(head) < LineSearch {
			return Form{}, false
		}
		f.OnlyCR = true
		if f.Decoder == nil {
			f.Decoder = transform.Nop // only the decoding path replaces CR
		}
	}
	return f, true
}

// Decode returns a whole text as UTF-8 without a byte order mark, and with LF for line ends of CR alone.
// The result can alias text. An error continues a sentence about the text, like that of CheckText.
func Decode(text []byte) ([]byte, error) {
	head := text[:min(len(text), LineSearch)]
	if c := CompressionOf(head); c != nil {
		return nil, fmt.Errorf("is compressed with %s, not text", c.Name)
	}
	if err := CheckText(head); err != nil {
		return nil, err
	}
	f, _ := Of(head, true, nil)
	if f.Decoder == nil {
		return text[f.Mark:], nil
	}
	text, _, err := transform.Bytes(f.Decoder, text[f.Mark:])
	if err != nil {
		return nil, fmt.Errorf("cannot be converted to UTF-8: %w", err)
	}
	if f.OnlyCR {
		ReplaceCR(text)
	}
	return text, nil
}

// ReplaceCR turns the line ends of a Form with OnlyCR into LF.
func ReplaceCR(text []byte) {
	for i, c := range text {
		if c == '\r' {
			text[i] = '\n'
		}
	}
}

func decodeHead(d transform.Transformer, text []byte) []byte {
	out := make([]byte, 3*len(text)+utf8.UTFMax)
	d.Reset()
	n, _, _ := d.Transform(out, text, false) // an incomplete last character is left out
	d.Reset()
	return out[:n]
}

// unmarkedUTF16 detects UTF-16 without a byte order mark, or returns nil. It recognizes only mostly
// Latin text, in which every other byte is zero. UTF-8 text has no zero bytes.
func unmarkedUTF16(text []byte) encoding.Encoding {
	text = text[:min(len(text), 1024)&^1]
	var zeros [2]int
	for i, c := range text {
		if c == 0 {
			zeros[i%2]++
		}
	}
	switch enough := len(text) / 4; {
	case len(text) < 4:
		return nil
	case zeros[0] == 0 && zeros[1] > enough:
		return utf16LE
	case zeros[1] == 0 && zeros[0] > enough:
		return utf16BE
	}
	return nil
}

// DeclaredEncoding resolves the `encoding` option. nil means UTF-8 or a detected encoding.
func DeclaredEncoding(cfg spec.Config) (encoding.Encoding, error) {
	v := cfg.Get("encoding")
	if v.Text == "" {
		return nil, nil
	}
	e, err := htmlindex.Get(v.Text)
	if err != nil {
		fault := spec.Errorf(v.Pos, "range", "unknown encoding %q", v.Text)
		fault.Hint = "use a WHATWG encoding name, such as windows-1252, iso-8859-2 or utf-16le"
		return nil, fault
	}
	switch name, _ := htmlindex.Name(e); name {
	case "utf-8":
		return nil, nil
	case "utf-16le":
		return utf16LE, nil
	case "utf-16be":
		return utf16BE, nil
	case "iso-2022-jp", "replacement", "x-user-defined":
		return nil, spec.Errorf(v.Pos, "range", "encoding %s is not supported: convert the file (%s)", v.Text, fmt.Sprintf("iconv -f %s -t UTF-8", v.Text))
	}
	return e, nil
}

// Hint adds advice to the error of a row whose text is not UTF-8.
func Hint(text []byte, err error) error {
	if utf8.Valid(text) {
		return err
	}
	return &diagnosis.Advised{Kind: diagnosis.NotUTF8, Cause: err, Advice: "if the file is in another encoding, name it at the source, such as encoding: windows-1252"}
}
