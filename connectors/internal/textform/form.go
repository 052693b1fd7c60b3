// Package textform detects how a file holds its text: compression, byte order mark and line endings. It never guesses an encoding.
package textform

import (
	"bytes"
	"errors"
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
// An error continues a sentence about the text, such as "is a PDF document".
func Of(head []byte, whole bool, declared encoding.Encoding) (f Form, ok bool, err error) {
	if err := checkText(head); err != nil {
		return Form{}, false, err
	}
	used := declared
	for _, m := range marks {
		if bytes.HasPrefix(head, []byte(m.bytes)) {
			f.Mark, used = len(m.bytes), m.encoding
			break
		}
		if !whole && strings.HasPrefix(m.bytes, string(head)) {
			return Form{}, false, nil
		}
	}
	text := head[f.Mark:]
	if used == nil && f.Mark == 0 {
		if bytes.IndexByte(text, 0) >= 0 && len(text) < minZeroCheck && !whole {
			return Form{}, false, nil
		}
		if err := checkZeros(text); err != nil {
			return Form{}, false, err
		}
	}
	if used != nil {
		f.Decoder = used.NewDecoder()
		text = decodeHead(f.Decoder, text)
	}
	if bytes.IndexByte(text, '\n') < 0 && bytes.IndexByte(text, '\r') >= 0 {
		if !whole && len(head) < LineSearch {
			return Form{}, false, nil
		}
		f.OnlyCR = true
		if f.Decoder == nil {
			f.Decoder = transform.Nop // only the decoding path replaces CR
		}
	}
	return f, true, nil
}

// Decode returns a whole text as UTF-8 without a byte order mark, and with LF for line ends of CR alone.
// The result can alias text. An error continues a sentence about the text, like that of Of.
func Decode(text []byte) ([]byte, error) {
	head := text[:min(len(text), LineSearch)]
	if c := CompressionOf(head); c != nil {
		return nil, fmt.Errorf("is compressed with %s, not text", c.Name)
	}
	f, _, err := Of(head, true, nil)
	if err != nil {
		return nil, diagnosis.WithEncodingAdvice(err, func(string) string { return "it must be UTF-8, or begin with that mark" })
	}
	if f.Decoder == nil {
		return text[f.Mark:], nil
	}
	text, _, err = transform.Bytes(f.Decoder, text[f.Mark:])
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

// minZeroCheck is the shortest text that checkZeros refuses.
const minZeroCheck = 4

// checkZeros refuses text that is riddled with single zero bytes. Latin text in UTF-16 is, and since it is also valid UTF-8,
// no decoder would object. A run of zeros passes: a power cut or a truncation leaves one in a log.
func checkZeros(text []byte) error {
	text = text[:min(len(text), 1024)]
	if len(text) < minZeroCheck || bytes.Count(text, []byte{0}) <= len(text)/4 || bytes.Contains(text, []byte{0, 0}) {
		return nil
	}
	name := [2]string{"utf-16be", "utf-16le"}[bytes.IndexByte(text, 0)%2]
	return &diagnosis.Advised{Kind: diagnosis.NotUTF8, Cause: errors.New("has zero bytes between its letters, like UTF-16 without a byte order mark"),
		Value: name, Advice: "name its encoding at the source, as in encoding: " + name}
}

// DeclaredEncoding resolves the `encoding` option. nil means UTF-8.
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
	return &diagnosis.Advised{Kind: diagnosis.NotUTF8, Cause: err, Value: "windows-1252",
		Advice: "if the file is in another encoding, name it at the source, such as encoding: windows-1252"}
}
