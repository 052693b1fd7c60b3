// Package columnar defines the data that flows between operators: the Schema of a row, and the Batch,
// which holds rows as Arrow columns with metadata for event time, lateness and error reports.
//
// It depends on no operator or connector. Time is always int64 microseconds (ticks) since the Unix
// epoch, UTC. The unit in a type such as timestamp(ms) affects only the wire format.
package columnar

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
)

// Kind is the family of a column's type.
type Kind uint8

// The kinds of column. JSON is the raw text of a nested value, kept verbatim. Decimal
// is a whole number of units of 10^-Scale. Date is a day without a zone; see MillisPerDay.
const (
	Invalid Kind = iota
	Bool
	Int64
	Float64
	String
	Bytes
	Timestamp
	JSON
	Decimal
	List
	Date
)

// Unit is the unit of a numeric timestamp on the wire.
type Unit uint8

// The units of a timestamp on the wire; the zero value is milliseconds.
const (
	Millisecond Unit = iota
	Second
	Microsecond
	Nanosecond
)

// Type is a column's type. Unit, Nullable, Narrow and Undeclared do not affect the in-memory layout (see SameValues).
type Type struct {
	Kind     Kind
	Unit     Unit  // of Timestamp only
	Scale    uint8 // of Decimal only: the number of decimal places
	Nullable bool
	// Narrow marks an Int64 that its source declares with at most 32 bits. It matters only in a source's schema, and
	// only to SQL, which sums such an integer to a bigint. No value is checked, and no stored text shows it.
	Narrow bool
	// Undeclared marks the JSON that a schema declares as "*": json. In a column named "*" it holds the members of its
	// object that have no column, and JSON formats read and write them inline. String does not show it.
	Undeclared bool

	Elem *Schema // of List only: see ListOf
	Map  *Schema // of a List that is a map, else nil: its values; see MapOf
}

var kindNames = [...]string{"invalid", "bool", "int64", "float64", "string", "bytes", "timestamp", "json", "decimal", "list", "date"}

func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return fmt.Sprintf("kind(%d)", uint8(k))
}

var unitNames = [...]string{"ms", "s", "us", "ns"}

func (u Unit) String() string {
	if int(u) < len(unitNames) {
		return unitNames[u]
	}
	return fmt.Sprintf("unit(%d)", uint8(u))
}

// SameValues reports whether both types have the same in-memory representation.
func (t Type) SameValues(o Type) bool {
	return t.Kind == o.Kind && t.Scale == o.Scale && (t.Kind != List || t.Elem.Equal(o.Elem) && (t.Map == nil) == (o.Map == nil))
}

// Nested reports whether t is json, a list or a map, which can be neither ordered nor used as a key.
func (t Type) Nested() bool { return t.Kind == JSON || t.Kind == List }

// Values names what a column holds in memory and in state, the same for types with
// SameValues: "int64", "timestamp", "decimal(2)".
func (t Type) Values() string { return t.values(false) }

// values is Values. With declared, the types inside a list or a map are written as by Declaration.
func (t Type) values(declared bool) string {
	switch t.Kind {
	case Decimal:
		return fmt.Sprintf("decimal(%d)", t.Scale)
	case List:
		if t.Map != nil {
			return mapOpening + " " + t.Map.elemText(declared) + "}"
		}
		return "[" + t.Elem.elemText(declared) + "]"
	}
	return t.Kind.String()
}

// String returns the type as a schema writes it: "int64|null", "timestamp(ms)".
func (t Type) String() string {
	s := t.Values()
	if t.Kind == Timestamp {
		s += "(" + t.Unit.String() + ")"
	}
	if t.Nullable && t.Kind != List {
		s += "|null"
	}
	return s
}

// narrowName is the type of a Narrow column.
const narrowName = "int32"

// Declaration is String for the schema of a source: it writes int32 for a Narrow type, and quotes the name of an
// Undeclared member.
func (t Type) Declaration() string {
	switch {
	case t.Kind == List:
		return t.values(true)
	case t.Kind == Int64 && t.Narrow:
		return narrowName + strings.TrimPrefix(t.String(), t.Values())
	}
	return t.String()
}

// text returns Declaration or String.
func (t Type) text(declared bool) string {
	if declared {
		return t.Declaration()
	}
	return t.String()
}

// ErrType is wrapped by every error of ParseType.
var ErrType = errors.New("unknown type")

// TypeNames lists what ParseType accepts, for messages and docs. decimal(2) represents all decimals.
var TypeNames = []string{"bool", "int64", narrowName, "float64", "decimal(2)", "string", "bytes", "timestamp(s)", "timestamp(ms)", "timestamp(us)", "timestamp(ns)", "date", "json"}

// ParseType reads a type as a schema writes it. "timestamp" alone means
// timestamp(ms); "|null" makes a column nullable.
func ParseType(text string) (Type, error) {
	var t Type
	s := strings.TrimSpace(text)
	if strings.HasPrefix(s, "[") || strings.HasPrefix(s, mapOpening) {
		p := schemaParser{rest: s}
		t, err := p.typ()
		if err == nil && p.rest != "" {
			err = fmt.Errorf("%w %q", ErrType, text)
		}
		return t, err
	}
	if i := strings.IndexByte(s, '|'); i >= 0 {
		if strings.TrimSpace(s[i+1:]) != "null" {
			return Type{}, fmt.Errorf("%w %q: only null can follow |", ErrType, text)
		}
		t.Nullable = true
		s = strings.TrimSpace(s[:i])
	}
	if rest, ok := strings.CutPrefix(s, "timestamp"); ok {
		t.Kind = Timestamp
		switch rest {
		case "", "(ms)":
		case "(s)":
			t.Unit = Second
		case "(us)":
			t.Unit = Microsecond
		case "(ns)":
			t.Unit = Nanosecond
		default:
			return Type{}, fmt.Errorf("%w %q: the unit is one of s, ms, us, ns", ErrType, text)
		}
		return t, nil
	}
	if rest, ok := strings.CutPrefix(s, "decimal"); ok {
		scale, err := parseScale(text, rest)
		if err != nil {
			return Type{}, err
		}
		t.Kind, t.Scale = Decimal, scale
		return t, nil
	}
	if s == narrowName {
		t.Kind, t.Narrow = Int64, true
		return t, nil
	}
	for _, k := range []Kind{Bool, Int64, Float64, String, Bytes, JSON, Date} {
		if s == kindNames[k] {
			t.Kind = k
			return t, nil
		}
	}
	return Type{}, fmt.Errorf("%w %q", ErrType, text)
}

// parseScale reads what follows "decimal" in text.
func parseScale(text, brackets string) (uint8, error) {
	digits, open := strings.CutPrefix(brackets, "(")
	digits, closed := strings.CutSuffix(digits, ")")
	n, err := strconv.ParseUint(strings.TrimSpace(digits), 10, 8)
	if !open || !closed || err != nil {
		return 0, fmt.Errorf("%w %q: a decimal needs its number of decimal places, such as decimal(2)", ErrType, text)
	}
	if n > DecimalDigits {
		return 0, fmt.Errorf("%w %q: a decimal has at most %d digits", ErrType, text, DecimalDigits)
	}
	return uint8(n), nil
}

// Arrow returns the type's layout in memory. A timestamp is always microseconds UTC.
func (t Type) Arrow() arrow.DataType {
	switch t.Kind {
	case Bool:
		return arrow.FixedWidthTypes.Boolean
	case Int64:
		return arrow.PrimitiveTypes.Int64
	case Float64:
		return arrow.PrimitiveTypes.Float64
	case String, JSON:
		return arrow.BinaryTypes.String
	case Bytes:
		return arrow.BinaryTypes.Binary
	case Timestamp:
		return arrow.FixedWidthTypes.Timestamp_us
	case Date:
		return arrow.FixedWidthTypes.Date64
	case Decimal:
		return decimalTypes[t.Scale]
	case List:
		return arrow.ListOf(t.Elem.elemArrow())
	}
	return arrow.Null
}

// Column is one named column of a Schema.
type Column struct {
	Name string
	Type Type
	// path is Path in one string, so that columns can be compared.
	path string
}

// Schema is the ordered list of a row's columns. It is immutable once shared.
type Schema struct {
	Columns []Column
	index   map[string]int
}

// NewSchema builds a schema. Names must be unique; a duplicate is an error.
func NewSchema(columns ...Column) (*Schema, error) {
	s := &Schema{Columns: columns, index: make(map[string]int, len(columns))}
	for i, c := range columns {
		if _, dup := s.index[c.Name]; dup {
			return nil, fmt.Errorf("column %q appears twice", c.Name)
		}
		s.index[c.Name] = i
	}
	for _, c := range columns {
		path := c.Path()
		for n := 1; n < len(path); n++ {
			if object := strings.Join(path[:n], "."); s.Index(object) >= 0 {
				return nil, fmt.Errorf("%q is a column and an object", object)
			}
		}
	}
	return s, nil
}

// Index returns the position of the named column, or -1.
func (s *Schema) Index(name string) int {
	if i, ok := s.index[name]; ok {
		return i
	}
	return -1
}

// Names lists the columns' names in order.
func (s *Schema) Names() []string {
	names := make([]string, len(s.Columns))
	for i, c := range s.Columns {
		names[i] = c.Name
	}
	return names
}

// Equal reports whether both schemas have the same names and types in the same order; the
// wire unit of timestamps is ignored.
func (s *Schema) Equal(o *Schema) bool {
	if len(s.Columns) != len(o.Columns) {
		return false
	}
	for i, c := range s.Columns {
		d := o.Columns[i]
		if c.Name != d.Name || !c.Type.SameValues(d.Type) || c.Type.Nullable != d.Type.Nullable {
			return false
		}
	}
	return true
}

// String returns the schema as a pipeline writes it: "{ad: string, at: timestamp(ms)}".
func (s *Schema) String() string { return s.text(s.Entries(), false) }

func (s *Schema) text(entries []Entry, declared bool) string {
	parts := make([]string, len(entries))
	for i, e := range entries {
		if e.Column < 0 {
			parts[i] = e.Name + ": " + s.text(e.Entries, declared)
			continue
		}
		t := s.Columns[e.Column].Type
		if declared && t.Undeclared && e.Name == "*" {
			e.Name = quotedStar
		}
		parts[i] = e.Name + ": " + t.text(declared)
	}
	return "{" + strings.Join(parts, ", ") + "}"
}
