package table

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
)

// Kind is the name of a type, without its parameters.
type Kind string

// The kinds that can be written. A schema may have others.
const (
	Boolean     Kind = "boolean"
	Int         Kind = "int"
	Long        Kind = "long"
	Float       Kind = "float"
	Double      Kind = "double"
	Decimal     Kind = "decimal"
	Date        Kind = "date"
	Timestamp   Kind = "timestamp"
	TimestampTZ Kind = "timestamptz"
	String      Kind = "string"
	UUID        Kind = "uuid"
	Fixed       Kind = "fixed"
	Binary      Kind = "binary"
	Struct      Kind = "struct"
	List        Kind = "list"
	Map         Kind = "map"
)

// MaxDigits is the limit of a Decimal.
const MaxDigits = 38

// Schema is one version of a table's columns.
type Schema struct {
	Kind   Kind   `json:"type"` // Struct
	ID     int    `json:"schema-id"`
	Fields Fields `json:"fields"`
}

// Fields are the columns of a table, the members of a struct, a list's "element", or a map's "key" and "value".
type Fields []Field

// Field keeps its ID when it is renamed, and no other field ever gets that.
type Field struct {
	ID       int    `json:"id"`
	Name     string `json:"name"`
	Required bool   `json:"required"`
	Type     Type   `json:"type"`
}

// Find returns the field with an ID, at any depth, or nil.
func (fs Fields) Find(id int) *Field {
	for i, f := range fs {
		if f.ID == id {
			return &fs[i]
		}
		if inner := f.Type.Fields.Find(id); inner != nil {
			return inner
		}
	}
	return nil
}

// LastID returns the highest ID, at any depth.
func (fs Fields) LastID() (id int) {
	for _, f := range fs {
		id = max(id, f.ID, f.Type.Fields.LastID())
	}
	return id
}

// Type is the type of a Field.
type Type struct {
	Kind          Kind
	Digits, Scale int // of a Decimal
	Length        int // of a Fixed
	Fields        Fields
}

// DecimalBytes returns the fewest bytes that hold every value of a Decimal.
func (t Type) DecimalBytes() int { return int(math.Ceil((float64(t.Digits)*math.Log2(10) + 1) / 8)) }

// String returns the kind with its parameters.
func (t Type) String() string {
	switch t.Kind {
	case Decimal:
		return fmt.Sprintf("decimal(%d, %d)", t.Digits, t.Scale)
	case Fixed:
		return fmt.Sprintf("fixed[%d]", t.Length)
	}
	return string(t.Kind)
}

// MarshalJSON implements json.Marshaler.
func (t Type) MarshalJSON() ([]byte, error) {
	nested := object{"type": t.Kind}
	switch t.Kind {
	case Struct:
		nested["fields"] = t.Fields
	case List, Map:
		for _, f := range t.Fields {
			nested[f.Name] = f.Type
			nested[f.Name+"-id"] = f.ID
			nested[f.Name+"-required"] = f.Required
		}
		delete(nested, "key-required")
	default:
		return json.Marshal(t.String())
	}
	return json.Marshal(nested)
}

// UnmarshalJSON implements json.Unmarshaler.
func (t *Type) UnmarshalJSON(text []byte) error {
	var name string
	if json.Unmarshal(text, &name) == nil {
		*t = parsePrimitive(strings.ReplaceAll(name, " ", ""))
		return nil
	}
	var n struct {
		Type                Kind
		Fields              Fields
		Element, Key, Value Type
		ElementID           int  `json:"element-id"`
		ElementRequired     bool `json:"element-required"`
		KeyID               int  `json:"key-id"`
		ValueID             int  `json:"value-id"`
		ValueRequired       bool `json:"value-required"`
	}
	err := json.Unmarshal(text, &n)
	*t = Type{Kind: n.Type, Fields: n.Fields}
	switch t.Kind {
	case List:
		t.Fields = Fields{{n.ElementID, "element", n.ElementRequired, n.Element}}
	case Map:
		t.Fields = Fields{{n.KeyID, "key", true, n.Key}, {n.ValueID, "value", n.ValueRequired, n.Value}}
	}
	return err
}

// parsePrimitive returns a type with invalid parameters as an unknown kind.
func parsePrimitive(name string) Type {
	var a, b int
	if _, err := fmt.Sscanf(name, "decimal(%d,%d)", &a, &b); err == nil && 0 < a && a <= MaxDigits && 0 <= b && b <= a {
		return Type{Kind: Decimal, Digits: a, Scale: b}
	}
	if _, err := fmt.Sscanf(name, "fixed[%d]", &a); err == nil && a > 0 {
		return Type{Kind: Fixed, Length: a}
	}
	return Type{Kind: Kind(name)}
}

// FileName returns what Avro and Parquet files call a field: a.b is a_x2Eb.
func FileName(name string) string {
	var out strings.Builder
	for i, r := range name {
		switch digit := '0' <= r && r <= '9'; {
		case digit && i == 0:
			out.WriteString("_" + string(r))
		case digit, r == '_', 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z':
			out.WriteRune(r)
		default:
			fmt.Fprintf(&out, "_x%X", r)
		}
	}
	return out.String()
}
