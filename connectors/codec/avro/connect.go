package avro

import (
	"context"
	"encoding/json"
	"strconv"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/connectors/codec/internal/rows"
	"github.com/millrace/millrace/internal/schemas/avroschema"
	"github.com/millrace/millrace/internal/schemas/connectschema"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// converter implements codec.Converter. It is a decoder of the registry's formats whose Reader appends
// no rows, and instead keeps the last message as JSON.
type converter struct {
	codec.Opener
	messages codec.MessageDecoder
	reader   *connectReader
}

func newConverter(format string, columns *columnar.Schema) (codec.Converter, error) {
	r := &connectReader{Columns: rows.New(columns, []string{}), printer: printer{connect: true}}
	l := registered.Language{Name: format, Type: schemaType,
		NewReader: func(*columnar.Schema, []string, spec.Config) (registered.Reader, error) { return r, nil }}
	d, err := l.Format().NewDecoder(columns, nil, spec.Config{})
	if err != nil {
		return nil, err
	}
	return &converter{Opener: d.(codec.Opener), messages: d.(codec.MessageDecoder), reader: r}, nil
}

// Convert implements codec.Converter.
func (c *converter) Convert(ctx context.Context, m *codec.Message) ([]byte, error) {
	err := c.messages.DecodeMessage(ctx, m)
	return c.reader.text, err
}

// Warning implements codec.Warner.
func (c *converter) Warning() string { return c.reader.absent.Warning() }

type connectReader struct {
	*rows.Columns
	absent  registered.Absent
	printer printer
	text    []byte // of the last message
	payload []byte // scratch
}

// Plan implements registered.Reader.
func (r *connectReader) Plan(writer, _ *codec.Schema) (registered.Decode, error) {
	t, err := parse(writer)
	if err != nil {
		return nil, err
	}
	r.absent.Note(writer, "", registered.Missing(r.faults(t)))
	schema, err := json.Marshal(connectSchema(t, true))
	head := `{"schema":` + string(schema) + `,"payload":`
	return func(_, payload []byte) error {
		if t.Kind == avroschema.Bytes {
			r.payload = withLength(r.payload, payload)
			payload = r.payload
		}
		in := cursor{buf: payload}
		r.text = append(r.printer.value(append(r.text[:0], head...), &in, t), '}')
		return in.end()
	}, err
}

// Faults implements registered.Reader. A column is a field of the record, or of a change event's row.
func (r *connectReader) Faults(s *codec.Schema) (map[string]string, error) {
	t, err := parse(s)
	if err != nil {
		return nil, err
	}
	return r.faults(t), nil
}

func (r *connectReader) faults(t *avroschema.Type) map[string]string {
	flat, faults := connectSchema(t, true), map[string]string{}
	for _, e := range r.Schema.Entries() {
		if flat.Member(e.Name).Type == "" && flat.Member(eventRow).Member(e.Name).Type == "" {
			faults[e.Name] = registered.NoField
		}
	}
	return faults
}

// eventRow is the field of a change event that has the table's columns.
const eventRow = "after"

// connectSchema returns as much of Kafka Connect's schema for t as tells how columns are encoded. If
// isRow is set, a record's fields are among that.
func connectSchema(whole *avroschema.Type, isRow bool) connectschema.Node {
	t := only(whole)
	if t == nil {
		return connectschema.Node{Type: "struct"}
	}
	n := connectschema.Node{Type: t.Kind.String(), Name: t.ConnectName()}
	switch {
	case t.Logical == avroschema.Decimal:
		n.Name, n.Parameters = "org.apache.kafka.connect.data.Decimal", map[string]string{"scale": strconv.Itoa(t.Scale)}
	case t.Kind == avroschema.Array:
		n.Items = new(connectSchema(t.Elem, false))
	case t.Kind == avroschema.Record:
		n.Type = "struct"
		if isRow {
			n.Fields = connectFields(t, true)
		}
	}
	return n
}

func connectFields(t *avroschema.Type, outermost bool) (fields []connectschema.Node) {
	for _, f := range t.Fields {
		n := connectSchema(f.Type, false)
		if row := choice(f.Type, avroschema.Record); outermost && f.Name == eventRow && row != nil {
			n.Fields = connectFields(row, false)
		}
		n.Field = f.Name
		fields = append(fields, n)
	}
	return fields
}
