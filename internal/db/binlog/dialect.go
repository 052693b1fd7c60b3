package binlog

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/db/mysqlconn"
)

const binaryCollation = 63

// Dialect is what a Decoder must know of the server that wrote a binlog.
type Dialect struct {
	MariaDB  bool
	Charsets map[int]Charset // by the number of a collation
}

// Charset is a character set.
type Charset struct {
	Name  string
	Runes []rune // of all 256 bytes, if each character is one byte
}

// LoadDialect asks a server for its character sets. Its own tables convert exactly as its queries do, where the
// standards' would not.
func LoadDialect(ctx context.Context, conn *mysqlconn.Conn) (Dialect, error) {
	ctx, cancel := context.WithTimeout(ctx, maxSilence)
	defer cancel()
	d, collations := Dialect{conn.MariaDB, map[int]Charset{}}, "collations"
	if conn.MariaDB && conn.Version >= 101000 {
		collations = "collation_character_set_applicability"
	}
	runes, err := loadRunes(ctx, conn)
	if err != nil {
		return d, err
	}
	rows, err := conn.Query(ctx, "SELECT id, character_set_name FROM information_schema."+collations)
	for _, row := range rows {
		id, _ := strconv.Atoi(row[0])
		d.Charsets[id] = Charset{row[1], runes[row[1]]}
	}
	return d, err
}

func loadRunes(ctx context.Context, conn *mysqlconn.Conn) (map[string][]rune, error) {
	names, err := conn.Query(ctx, "SELECT character_set_name FROM information_schema.character_sets WHERE maxlen = 1 AND character_set_name NOT IN ('binary', 'ascii')")
	if err != nil {
		return nil, err
	}
	all, conversions := make([]byte, 256), make([]string, len(names))
	for i := range all {
		all[i] = byte(i)
	}
	for i, name := range names {
		conversions[i] = fmt.Sprintf("CONVERT(X'%x' USING %s)", all, mysqlconn.Ident(name[0]))
	}
	runes := map[string][]rune{"ascii": []rune(string(all[:128]) + strings.Repeat("?", 128))}
	texts, err := conn.Row(ctx, "SELECT "+strings.Join(conversions, ", "))
	for i, text := range texts {
		runes[names[i][0]] = []rune(text)
	}
	return runes, err
}

func (c Charset) isUTF8() bool { return strings.HasPrefix(c.Name, "utf8") }

// printer returns the conversion to UTF-8, or nil if there is none.
func (c Charset) printer() printer {
	switch {
	case c.isUTF8():
		return printBytes
	case len(c.Runes) == 256:
		return func(b, text []byte) []byte {
			for _, x := range text {
				b = utf8.AppendRune(b, c.Runes[x])
			}
			return b
		}
	case c.Name == "ucs2", c.Name == "utf16":
		return widePrinter(2, bigEndian)
	case c.Name == "utf16le":
		return widePrinter(2, littleEndian)
	case c.Name == "utf32":
		return widePrinter(4, bigEndian)
	}
	return nil
}

func widePrinter(size int, unit func([]byte) uint64) printer {
	return func(b, text []byte) []byte {
		for ; len(text) >= size; text = text[size:] {
			r := rune(unit(text[:size]))
			if utf16.IsSurrogate(r) && len(text) >= 2*size {
				text = text[size:]
				r = utf16.DecodeRune(r, rune(unit(text[:size])))
			}
			b = utf8.AppendRune(b, r)
		}
		return b
	}
}

// leads reports whether a byte is followed by one that belongs to it, even if that looks like a backslash or a backtick.
func (c Charset) leads(b byte) bool {
	switch c.Name {
	case "big5", "gbk", "gb18030":
		return b > 0x80
	case "sjis", "cp932":
		return b > 0x80 && b < 0xa0 || b >= 0xe0
	}
	return false
}
