package mysqlconn

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var number = regexp.MustCompile(`^-?\d+(\.\d+)?(e[-+]?\d+)?$`)

// eastAsian lists the character sets that are neither Unicode nor of one byte per character.
var eastAsian = []string{"big5", "cp932", "eucjpms", "euckr", "gb18030", "gb2312", "gbk", "sjis", "ujis"}

// Column describes a column.
//
// Each value has a canonical text, which is the same from Select and from the binlog: UTF-8 for text, the bytes of
// Binary and Blob, a number for Bit, no ZEROFILL, and times and JSON as the server prints them, a Timestamp in UTC.
// The two texts of a Float or Double can differ, but parse to the same float64.
type Column struct {
	Name      string
	TypeName  string // as in SQL
	Collation string
	Type
	NotNull    bool
	Default    bool // it has a default other than null, or AUTO_INCREMENT
	Generated  bool
	Unreadable string // why a source cannot read it, as in "has the character set big5"; or ""

	ZeroDefault bool // its default is a zero date
}

func (c Column) charset() string {
	name, _, _ := strings.Cut(c.Collation, "_")
	return name
}

func (c Column) obstacle(inKey bool) string {
	switch {
	case c.Kind == "", c.TypeName == "year(2)":
		return "has the type " + c.TypeName
	case strings.HasSuffix(c.TypeName, "COMPRESSED*/"):
		return "is COMPRESSED"
	case slices.Contains(eastAsian, c.charset()):
		return "has the character set " + c.charset()
	case c.Labels != nil && (c.Collation == "" || c.Collation == "binary"):
		return "has binary labels"
	case inKey && c.Kind == Set && len(c.Labels) == 64: // the server sorts the last as the highest, but compares it as negative
		return "is in the key, and has 64 labels"
	case inKey && len(slices.Compact(slices.Sorted(slices.Values(c.Labels)))) < len(c.Labels):
		return "is in the key, and has labels that the server's catalog shows as equal"
	}
	return ""
}

// Select returns the expression for the column's canonical text.
func (c Column) Select() string {
	name := Ident(c.Name)
	switch {
	case c.Kind == Float, c.Kind == Double: // the server would round to 6 digits, or to the declared ones
		return name + " * 1e0"
	case c.Kind == Bit:
		return "CAST(" + name + " AS UNSIGNED)"
	case strings.HasSuffix(c.TypeName, "zerofill"):
		return name + " + 0"
	default:
		return name
	}
}

// Literal returns an expression for a canonical text, and is safe for any bytes. It compares with the column, and
// with another such expression, in the order of ORDER BY.
func (c Column) Literal(canonical string) string {
	switch c.Kind {
	case Int, Decimal, Bit, Year, Float, Double:
		if !number.MatchString(canonical) {
			return "NULL"
		}
		if (c.Kind == Float || c.Kind == Double) && !strings.Contains(canonical, "e") {
			return canonical + "e0"
		}
		return canonical
	case Enum:
		return strconv.Itoa(slices.Index(c.Labels, CatalogLabel(canonical)) + 1)
	case Set:
		var members uint64
		for label := range strings.SplitSeq(CatalogLabel(canonical), ",") {
			if i := slices.Index(c.Labels, label); i >= 0 {
				members |= 1 << i
			}
		}
		return strconv.FormatUint(members, 10)
	case Date, DateTime, Timestamp: // their texts sort as they do
		return fmt.Sprintf("_latin1 X'%x'", canonical)
	case Time:
		return fmt.Sprintf("CAST(_latin1 X'%x' AS TIME(6))", canonical)
	case UUID, Inet4, Inet6:
		return fmt.Sprintf("CAST(_latin1 X'%x' AS %s)", canonical, c.Kind)
	}
	if c.Collation == "" {
		return fmt.Sprintf("_binary X'%x'", canonical)
	}
	return fmt.Sprintf("CONVERT(_utf8mb4 X'%x' USING %s) COLLATE %s", canonical, Ident(c.charset()), Ident(c.Collation))
}

// IsZeroDate reports whether the text of a date or time has a zero for its month or day.
func IsZeroDate(text []byte) bool {
	return len(text) >= len("0000-00-00") && (string(text[4:7]) == "-00" || string(text[7:10]) == "-00")
}
