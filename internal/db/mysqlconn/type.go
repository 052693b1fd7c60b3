package mysqlconn

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Kind is a family of types, or "" for an unknown type. Positions store it.
type Kind string

// The kinds.
const (
	Int       Kind = "int"
	Decimal   Kind = "decimal"
	Float     Kind = "float"
	Double    Kind = "double"
	Bit       Kind = "bit"
	Year      Kind = "year"
	Date      Kind = "date"
	DateTime  Kind = "datetime"
	Timestamp Kind = "timestamp"
	Time      Kind = "time"
	Char      Kind = "char"
	Text      Kind = "text"   // also VARCHAR
	Binary    Kind = "binary" // of a fixed length
	Blob      Kind = "blob"   // also VARBINARY, geometries and vectors
	Enum      Kind = "enum"
	Set       Kind = "set"
	JSON      Kind = "json" // also MariaDB's alias of LONGTEXT
	UUID      Kind = "uuid"
	Inet4     Kind = "inet4"
	Inet6     Kind = "inet6"
)

var (
	intSizes = map[string]int{"tinyint": 1, "smallint": 2, "mediumint": 3, "int": 4, "bigint": 8}
	kinds    = map[string]Kind{
		"tinyint": Int, "smallint": Int, "mediumint": Int, "int": Int, "bigint": Int,
		"decimal": Decimal, "float": Float, "double": Double, "bit": Bit,
		"year": Year, "date": Date, "datetime": DateTime, "timestamp": Timestamp, "time": Time,
		"char": Char, "varchar": Text, "tinytext": Text, "text": Text, "mediumtext": Text, "longtext": Text,
		"binary": Binary, "varbinary": Blob, "tinyblob": Blob, "blob": Blob, "mediumblob": Blob, "longblob": Blob, "vector": Blob,
		"geometry": Blob, "point": Blob, "linestring": Blob, "polygon": Blob, "multipoint": Blob, "multilinestring": Blob,
		"multipolygon": Blob, "geometrycollection": Blob, "geomcollection": Blob,
		"enum": Enum, "set": Set, "json": JSON, "uuid": UUID, "inet4": Inet4, "inet6": Inet6,
	}
	quotedLabel   = regexp.MustCompile(`'((?:[^']|'')*)'`)
	unescapeLabel = strings.NewReplacer(`''`, `'`, `\\`, `\`, `\0`, "\x00", `\n`, "\n", `\r`, "\r")
)

// Type is a column's type. Positions store it.
type Type struct {
	Kind     Kind     `json:"kind"`
	Size     int      `json:"size,omitempty"`  // bytes of an Int, digits of a Decimal, bits, or a declared length
	Scale    int      `json:"scale,omitempty"` // digits after the point, of a Decimal or of seconds
	Unsigned bool     `json:"unsigned,omitempty"`
	Labels   []string `json:"labels,omitempty"` // see CatalogLabel
}

// ParseType reads a type as the catalog spells it.
func ParseType(text string) Type {
	end := strings.IndexAny(text+" ", "( ")
	name, rest := text[:end], text[end:]
	t := Type{Kind: kinds[name]}
	switch t.Kind { // Sscanf leaves 0 for a number that the type does not have
	case Int:
		t.Size = intSizes[name]
	case Decimal, Bit, Char, Text, Binary, Blob:
		_, _ = fmt.Sscanf(rest, "(%d,%d", &t.Size, &t.Scale)
	case DateTime, Timestamp, Time:
		_, _ = fmt.Sscanf(rest, "(%d", &t.Scale)
	case Enum, Set:
		for _, match := range quotedLabel.FindAllStringSubmatch(rest, -1) {
			t.Labels = append(t.Labels, CatalogLabel(unescapeLabel.Replace(match[1])))
		}
		return t
	}
	t.Unsigned = strings.Contains(rest, "unsigned")
	return t
}

// CatalogLabel returns a label of an ENUM or SET as the catalog shows it, which has no characters beyond U+FFFF.
func CatalogLabel(label string) string {
	return strings.Map(func(r rune) rune {
		if r > 0xffff {
			return '?'
		}
		return r
	}, label)
}

// Continues reports whether an ALTER TABLE from was to now keeps every value and its canonical text.
func (was Type) Continues(now Type) bool {
	switch {
	case now.Unsigned && !was.Unsigned, was.Scale != now.Scale:
		return false
	case was.Kind != now.Kind:
		return slices.Contains([][2]Kind{{Float, Double}, {Char, Text}, {Enum, Text}, {Set, Text}, {JSON, Text}, {Binary, Blob}}, [2]Kind{was.Kind, now.Kind})
	}
	switch was.Kind {
	case Int:
		return now.Size > was.Size || now.Size == was.Size && now.Unsigned == was.Unsigned
	case Decimal, Bit:
		return now.Size >= was.Size
	case Binary:
		return now.Size == was.Size
	case Enum, Set:
		rest := now.Labels
		for _, label := range was.Labels {
			i := slices.Index(rest, label)
			if i < 0 && (was.Kind == Set || !slices.Contains(now.Labels, label)) { // a set prints its labels in their order
				return false
			}
			rest = rest[i+1:]
		}
	}
	return true
}
