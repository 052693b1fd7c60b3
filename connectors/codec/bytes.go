package codec

import (
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() {
	Register(naming.Builtin(&Format{
		Name:    "bytes",
		Kinds:   Messages,
		Summary: "The value of a record or message as it is.",
		Doc: "A source has one column, `value: bytes`, unless `schema` renames it. If you declare it as `bytes|null`, a topic's tombstone is a row with a null.\n\n" +
			"A sink writes one column of type bytes or string. For a topic, the row can also have the columns that `key` and `headers` read. " +
			"A null is a tombstone in a topic, and an empty message elsewhere.",
		Schema: bytesSchema,
		NewDecoder: func(schema *columnar.Schema, want []string, cfg spec.Config) (Decoder, error) {
			if len(schema.Columns) != 1 || schema.Columns[0].Type.Kind != columnar.Bytes {
				return nil, notBytes(schema, cfg)
			}
			return &bytesDecoder{columns: *newColumns(schema, want)}, nil
		},
		NewEncoder: func(schema *columnar.Schema, cfg spec.Config) (Encoder, error) {
			return newBytesEncoder(schema, nil, cfg)
		},
		NewRecordEncoder: newBytesEncoder,
	}))
}

func bytesSchema(declared *columnar.Schema, _ spec.Config) (*columnar.Schema, error) {
	if declared == nil || len(declared.Columns) == 0 {
		return columnar.NewSchema(columnar.Column{Name: "value", Type: columnar.Type{Kind: columnar.Bytes}})
	}
	return declared, nil // with key_format it also has columns that the decoder does not get
}

func notBytes(schema *columnar.Schema, cfg spec.Config) error {
	e := spec.Errorf(cfg.Pos, "schema-mismatch", "format bytes reads one column of type bytes, but the schema is %s", schema)
	e.Hint = "leave the schema out, or use another format"
	return e
}

type bytesDecoder struct{ columns }

// Decode implements Decoder.
func (d *bytesDecoder) Decode(value []byte) error {
	d.Begin()
	if d.Cols[0] != nil {
		d.Cols[0].AppendBytes(value)
	}
	return d.End(nil)
}

// TakesNull reports whether a null value is an ordinary row.
func (d *bytesDecoder) TakesNull() bool { return d.Schema.Columns[0].Type.Nullable }

type bytesEncoder struct {
	valueWriter
	column int
}

func newBytesEncoder(schema *columnar.Schema, beside []string, cfg spec.Config) (Encoder, error) {
	at := valueColumn(schema, beside)
	if at < 0 {
		e := spec.Errorf(cfg.Pos, "schema-mismatch", "format bytes writes one column of type bytes or string, beside those of a topic's key and headers, but the rows are %s", schema)
		e.Hint = "use a map to make one, or another format"
		return nil, e
	}
	return &bytesEncoder{valueWriter: newValueWriter(schema.Columns[at].Type), column: at}, nil
}

// Encode implements Encoder.
func (e *bytesEncoder) Encode(dst []byte, b *columnar.Batch, row int32) ([]byte, error) {
	e.bind(b.Cols[e.column])
	if e.null(int(row)) {
		return dst, nil
	}
	return append(dst, e.bytes(int(row))...), nil
}

// IsNull reports whether a row's value is null rather than empty.
func (e *bytesEncoder) IsNull(b *columnar.Batch, row int32) bool {
	return b.Cols[e.column].IsNull(int(row))
}

// Header implements Encoder.
func (*bytesEncoder) Header() []byte { return nil }
