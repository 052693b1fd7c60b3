package codec

import (
	"bytes"
	"errors"
	"slices"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// lineColumn is the default column name.
const lineColumn = "line"

func init() {
	Register(&Format{
		Name:    "lines",
		Kinds:   Text | Messages,
		Summary: "Text as it is, one row per record or line.",
		Doc: "A source has one column, `line: string`, unless `schema` renames it. It holds the text without its line end (LF or CR LF). " +
			"Text that is not UTF-8 is an error row.\n\n" +
			"A sink writes one string column. Null becomes an empty line, and text with a line break is an error row. " +
			"For a topic, the column can also be `bytes`, which is written unchanged, and the row can have the columns that `key` and `headers` read.",
		Schema: lineSchema,
		NewDecoder: func(schema *columnar.Schema, want []string, _ spec.Config) (Decoder, error) {
			return &lineDecoder{columns: *newColumns(schema, want)}, nil
		},
		NewEncoder: func(schema *columnar.Schema, cfg spec.Config) (Encoder, error) {
			if len(schema.Columns) != 1 || schema.Columns[0].Type.Kind != columnar.String {
				return nil, notOneColumn(schema, cfg, "")
			}
			return &lineEncoder{valueWriter: newValueWriter(schema.Columns[0].Type)}, nil
		},
		NewRecordEncoder: newLineValueEncoder,
	})
}

// newLineValueEncoder writes the one column that the rest of the record does not hold.
func newLineValueEncoder(schema *columnar.Schema, beside []string, cfg spec.Config) (Encoder, error) {
	at := valueColumn(schema, beside)
	if at < 0 {
		return nil, notOneColumn(schema, cfg, " or bytes, beside those of key and headers")
	}
	return &lineEncoder{valueWriter: newValueWriter(schema.Columns[at].Type), column: at}, nil
}

// valueColumn returns the index of that column, or -1 unless there is one, of type string or bytes.
func valueColumn(schema *columnar.Schema, beside []string) int {
	names := schema.Names()
	if len(names) > 1 {
		names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(beside, name) })
	}
	if len(names) == 1 {
		at := schema.Index(names[0])
		if t := schema.Columns[at].Type; t.Kind == columnar.String || t.Kind == columnar.Bytes {
			return at
		}
	}
	return -1
}

func notOneColumn(schema *columnar.Schema, cfg spec.Config, alternatives string) error {
	e := spec.Errorf(cfg.Pos, "schema-mismatch", "format lines writes one column of type string%s, but the rows are %s", alternatives, schema)
	e.Hint = "use a map to make one, or another format"
	return e
}

func lineSchema(declared *columnar.Schema, cfg spec.Config) (*columnar.Schema, error) {
	if declared == nil || len(declared.Columns) == 0 {
		return columnar.NewSchema(columnar.Column{Name: lineColumn, Type: columnar.Type{Kind: columnar.String}})
	}
	if len(declared.Columns) != 1 || declared.Columns[0].Type.Kind != columnar.String {
		e := spec.Errorf(cfg.Pos, "schema-mismatch", "the input is read as lines of text, which do not fit the schema %s", declared)
		e.Hint = "set format: csv or format: json; to read lines, leave the schema out"
		return nil, e
	}
	return declared, nil
}

type lineDecoder struct{ columns }

// Decode implements Decoder.
func (d *lineDecoder) Decode(value []byte) error {
	d.Begin()
	value = trimEnd(value)
	if !utf8.Valid(value) {
		return jsonscan.ErrUTF8
	}
	if d.Cols[0] != nil {
		d.Cols[0].AppendBytes(value)
	}
	d.N++
	return nil
}

// trimEnd takes LF or CR LF off a line.
func trimEnd(line []byte) []byte {
	if n := len(line); n > 0 && line[n-1] == '\n' {
		line = line[:n-1]
	}
	if n := len(line); n > 0 && line[n-1] == '\r' {
		line = line[:n-1]
	}
	return line
}

type lineEncoder struct {
	valueWriter
	column int
}

var errLineBreak = errors.New(`the text has a line break, so it is not one line; remove that with regex_replace(s, "[\r\n]+", " "), or write json`)

// Encode implements Encoder. A null is an empty line, and bytes stay as they are.
func (e *lineEncoder) Encode(dst []byte, b *columnar.Batch, row int32) ([]byte, error) {
	e.bind(b.Cols[e.column])
	if e.null(int(row)) {
		return dst, nil
	}
	text := e.bytes(int(row))
	if e.typ.Kind == columnar.String && (bytes.IndexByte(text, '\n') >= 0 || bytes.IndexByte(text, '\r') >= 0) {
		return dst, errLineBreak
	}
	return append(dst, text...), nil
}

// Header implements Encoder.
func (*lineEncoder) Header() []byte { return nil }
