package avro

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/codec/internal/rows"
	"github.com/millrace/millrace/internal/schemas/avroschema"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// validName matches the names that all of Avro's libraries accept.
var validName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// checkNames refuses columns that cannot become fields.
func checkNames(schema *columnar.Schema, pos spec.Pos) error {
	for _, c := range schema.Columns {
		path := c.Path()
		if path == nil && !schema.Plain() {
			path = []string{c.Name}
		}
		if slices.ContainsFunc(path, func(name string) bool { return !validName.MatchString(name) }) {
			e := spec.Errorf(pos, "format", "column %q cannot be a field in Avro, whose names have only ASCII letters, digits and _, and no digit first", c.Name)
			e.Hint = "give it another name with map"
			return e
		}
		if c.Type.Kind == columnar.List {
			if err := checkNames(c.Type.Elem, pos); err != nil {
				return err
			}
		}
	}
	return nil
}

// definition is a record, field, array, map or logical type, for encoding/json.
type definition struct {
	Name      string          `json:"name,omitempty"`
	Type      any             `json:"type"`
	Fields    []definition    `json:"fields,omitzero"`
	Items     any             `json:"items,omitempty"`
	Values    any             `json:"values,omitempty"`
	Logical   string          `json:"logicalType,omitempty"`
	Precision int             `json:"precision,omitempty"`
	Scale     *uint8          `json:"scale,omitempty"`
	Default   json.RawMessage `json:"default,omitempty"`
}

// derive returns the schema of a record with the columns.
func derive(schema *columnar.Schema, name string) (string, error) {
	d := deriver{taken: map[string]bool{}}
	text, err := json.Marshal(d.record(schema, schema.Entries(), name))
	return string(text), err
}

type deriver struct{ taken map[string]bool }

func (d deriver) record(schema *columnar.Schema, members []columnar.Entry, name string) definition {
	for base, n := name, 2; d.taken[name]; n++ {
		name = fmt.Sprint(base, n)
	}
	d.taken[name] = true
	record := definition{Type: "record", Name: name, Fields: []definition{}}
	for _, m := range members {
		record.Fields = append(record.Fields, d.field(schema, m, name, rows.Nullable(schema, m)))
	}
	return record
}

func (d deriver) field(schema *columnar.Schema, m columnar.Entry, record string, nullable bool) definition {
	f := definition{Name: m.Name, Type: d.part(schema, m, nestedName(record, m), nullable)}
	if nullable {
		f.Default = json.RawMessage("null")
	}
	return f
}

// nestedName returns the name for a record within a member of another.
func nestedName(record string, m columnar.Entry) string {
	return record + strings.ToUpper(m.Name[:1]) + m.Name[1:]
}

// part returns the type of a column or object. name is for a record in it.
func (d deriver) part(schema *columnar.Schema, e columnar.Entry, name string, nullable bool) (t any) {
	if e.Column < 0 {
		t = d.record(schema, e.Entries, name)
	} else {
		t = d.column(schema.Columns[e.Column].Type, name)
	}
	if nullable {
		return []any{"null", t}
	}
	return t
}

func (d deriver) column(t columnar.Type, name string) any {
	switch t.Kind {
	case columnar.Bool:
		return "boolean"
	case columnar.Int64:
		return "long"
	case columnar.Float64:
		return "double"
	case columnar.Bytes:
		return "bytes"
	case columnar.Timestamp:
		return definition{Type: "long", Logical: avroschema.TimestampMicros}
	case columnar.Date:
		return definition{Type: "int", Logical: avroschema.Date}
	case columnar.Decimal:
		return definition{Type: "bytes", Logical: avroschema.Decimal, Precision: columnar.DecimalDigits, Scale: &t.Scale}
	case columnar.List:
		kind, elem := collection(t)
		items := d.part(elem, rows.Element(elem), name, rows.Nullable(elem, rows.Element(elem)))
		if kind == avroschema.Map {
			return definition{Type: "map", Values: items}
		}
		return definition{Type: "array", Items: items}
	}
	return "string"
}
