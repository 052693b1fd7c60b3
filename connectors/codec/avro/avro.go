// Package avro implements the format `avro`: messages whose schemas are in a registry, and object
// container files. It also lets the format `debezium` read Avro.
//
// Each writer's schema is compiled once into a list of steps, which read the binary encoding straight
// into columns and pass over unwanted fields.
package avro

import (
	_ "embed"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/connectors/codec/internal/rows"
	"github.com/millrace/millrace/internal/schemas/avroschema"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

const schemaType = "AVRO"

//go:embed avro.md
var doc string

var language = &registered.Language{
	Name: "avro", Type: schemaType, Doc: doc,
	Summary:   "Apache Avro: messages with a schema in a registry, and container files.",
	Fields:    []spec.Field{compressionField},
	NewReader: newReader, NewWriter: newWriter, NewTranslator: newTranslator, NewConverter: newConverter,
}

func init() {
	f := language.Format()
	f.Kinds |= codec.Container
	f.Magic, f.Extension = magic, ".avro"
	f.OpenFile = openFile
	f.DescribeFile = describeFile
	f.PrintFile = printFile
	f.NewFileWriter = newFileWriter
	language.Register(f)
}

// parse returns the type of a schema's values.
func parse(s *codec.Schema) (*avroschema.Type, error) {
	parsed, err := avroschema.Parse(s.Text, s.Imports)
	if err != nil {
		return nil, fmt.Errorf("invalid Avro schema: %w", err)
	}
	return parsed.Root, nil
}

// choice returns the first of a type's choices that is of a kind. Both t and the result may be nil.
func choice(t *avroschema.Type, k avroschema.Kind) *avroschema.Type {
	if t == nil {
		return nil
	}
	if i := indexOf(t, k); i >= 0 {
		return t.Choices()[i]
	}
	return nil
}

func indexOf(t *avroschema.Type, k avroschema.Kind) int {
	return slices.IndexFunc(t.Choices(), func(c *avroschema.Type) bool { return c.Kind == k })
}

// only returns the one choice of a type besides null, or nil if it has several or none.
func only(t *avroschema.Type) (found *avroschema.Type) {
	for _, c := range t.Choices() {
		if c.Kind != avroschema.Null {
			if found != nil {
				return nil
			}
			found = c
		}
	}
	return found
}

// embedsJSON reports whether a json column is the text in a value of t, rather than the value itself.
func embedsJSON(t *avroschema.Type) bool {
	return only(t) != nil && only(t).Kind == avroschema.String
}

// top returns the part of a row that a value of the schema t is: the row, or else its only column.
func top(schema *columnar.Schema, t *avroschema.Type) columnar.Entry {
	if len(schema.Columns) == 1 {
		c := schema.Columns[0]
		if choice(t, avroschema.Record) == nil || only(t) == nil && c.Name == valueColumn && c.Type.Kind == columnar.JSON {
			return columnar.Entry{Name: c.Name}
		}
	}
	return rows.Object(schema)
}

// collection returns the Avro type of a list or a map, and the columns of its elements or values.
func collection(t columnar.Type) (avroschema.Kind, *columnar.Schema) {
	if t.Map != nil {
		return avroschema.Map, t.Map
	}
	return avroschema.Array, t.Elem
}

// In a registry's messages, a schema that is just `bytes` has no length in front of its value.

// withLength returns such a payload in the ordinary encoding, in the memory of scratch.
func withLength(scratch, payload []byte) []byte { return appendSized(scratch[:0], payload) }

// withoutLength removes the length from the value at dst[start:].
func withoutLength(dst []byte, start int) []byte {
	_, n := binary.Varint(dst[start:])
	return slices.Delete(dst, start, start+n)
}

// timeUnit returns the unit of a timestamp's logical type, and whether it has no zone.
func timeUnit(t *avroschema.Type) (unit columnar.Unit, local, ok bool) {
	switch t.Logical {
	case avroschema.TimestampMillis, avroschema.LocalTimestampMillis:
		return columnar.Millisecond, t.Logical == avroschema.LocalTimestampMillis, true
	case avroschema.TimestampMicros, avroschema.LocalTimestampMicros:
		return columnar.Microsecond, t.Logical == avroschema.LocalTimestampMicros, true
	case avroschema.TimestampNanos, avroschema.LocalTimestampNanos:
		return columnar.Nanosecond, t.Logical == avroschema.LocalTimestampNanos, true
	}
	return 0, false, false
}

func isTime(t *avroschema.Type) bool {
	_, _, ok := timeUnit(t)
	return ok || t.Logical == avroschema.Date
}

func isTimeOfDay(t *avroschema.Type) bool {
	return t.Attributes["logicalType"] == "time-millis" || t.Attributes["logicalType"] == "time-micros"
}

func isDecimal(t *avroschema.Type) bool {
	return t.Logical == avroschema.Decimal || t.Logical == avroschema.BigDecimal
}
