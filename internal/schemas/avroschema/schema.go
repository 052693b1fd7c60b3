// Package avroschema parses Avro schemas, and decides whether two are the same and whether one reads
// the data of another. It reads and writes no data.
//
// Schemas that were registered long ago must stay readable, so parsing is lenient where Avro's own
// libraries once were: a name can have any characters, and a default that does not fit its type counts
// as none. Schema.Faults reports what a new schema must not have.
package avroschema

import (
	"slices"
	"strings"
)

// Schema is a parsed schema. It is safe for concurrent use while nobody edits its types.
type Schema struct {
	Root *Type

	own []*Type // the named types that the text itself defines, and not its imports
}

// Kind is one of Avro's types.
type Kind uint8

// The kinds. Those up to String are the primitive ones.
const (
	Null Kind = iota
	Boolean
	Int
	Long
	Float
	Double
	Bytes
	String
	Record
	Enum
	Fixed
	Array
	Map
	Union
)

var kindNames = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string", "record", "enum", "fixed", "array", "map", "union"}

func (k Kind) String() string { return kindNames[k] }

// The logical types that Type.Logical can name.
const (
	Decimal              = "decimal"
	BigDecimal           = "big-decimal"
	UUID                 = "uuid"
	Date                 = "date"
	TimestampMillis      = "timestamp-millis"
	TimestampMicros      = "timestamp-micros"
	TimestampNanos       = "timestamp-nanos"
	LocalTimestampMillis = "local-timestamp-millis"
	LocalTimestampMicros = "local-timestamp-micros"
	LocalTimestampNanos  = "local-timestamp-nanos"
)

// Type is a node of a schema. All uses of a name share one Type, so a recursive schema has cycles.
type Type struct {
	Kind     Kind
	Name     string   // of a record, enum or fixed, with its namespace
	Fields   []*Field // of a record
	Symbols  []string // of an enum
	Size     int      // of a fixed
	Elem     *Type    // of an array or map
	Branches []*Type  // of a union

	// Logical is "" if the type has no logical type, an unknown one or one that does not suit it.
	Logical          string
	Precision, Scale int // of a Decimal
	// Attributes holds the other members of the definition, as encoding/json decodes them with UseNumber.
	Attributes map[string]any

	aliases    []string // with their namespaces
	oddAliases bool     // see takeAliases
}

// Field is a field of a record.
type Field struct {
	Name    string
	Aliases []string
	Type    *Type
	// Default is the default in Avro's binary encoding, or nil if there is no valid one.
	Default []byte

	attributes map[string]any
	oddAliases bool
}

// Attribute returns another member of the field's definition, as in Type.Attributes, or nil.
func (f *Field) Attribute(name string) any { return f.attributes[name] }

// String describes the type for a message: "long (timestamp-millis)", "record shop.Order".
func (t *Type) String() string {
	switch {
	case t.Kind == Union:
		names := make([]string, len(t.Branches))
		for i, b := range t.Branches {
			names[i] = b.String()
		}
		return "[" + strings.Join(names, ", ") + "]"
	case t.Logical != "":
		return t.Kind.String() + " (" + t.Logical + ")"
	case t.Name != "":
		return t.Kind.String() + " " + t.Name
	}
	return t.Kind.String()
}

// ShortName returns Name without its namespace.
func (t *Type) ShortName() string {
	_, name := splitName(t.Name)
	return name
}

// ConnectName returns the type's name in Kafka Connect, such as io.debezium.time.MicroTimestamp, or "".
func (t *Type) ConnectName() string {
	name, _ := t.Attributes["connect.name"].(string)
	return name
}

// Choices returns the branches of a union, and any other type by itself.
func (t *Type) Choices() []*Type {
	if t.Kind == Union {
		return t.Branches
	}
	return []*Type{t}
}

// Field returns the field of that name or else of that alias, or nil.
func (t *Type) Field(name string) *Field {
	i := slices.IndexFunc(t.Fields, func(f *Field) bool { return f.Name == name })
	if i < 0 {
		i = slices.IndexFunc(t.Fields, func(f *Field) bool { return slices.Contains(f.Aliases, name) })
	}
	if i < 0 {
		return nil
	}
	return t.Fields[i]
}

// splitName returns the namespace of a full name, and the rest.
func splitName(full string) (namespace, name string) {
	i := strings.LastIndexByte(full, '.')
	return full[:max(i, 0)], full[i+1:]
}

// fullName qualifies a name that has no namespace. A leading dot stands for the empty one.
func fullName(name, namespace string) string {
	if namespace == "" || strings.Contains(name, ".") {
		return strings.TrimPrefix(name, ".")
	}
	return namespace + "." + name
}
