package dataflow

import (
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"math"
	"time"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// rowJSON encodes a row as a JSON object, omitting columns that are nil. Its notation must not change, since the keys of
// late rows are hashes of it. So codec writes only the values for which it has the same notation. Its encoder of rows
// escapes fewer characters, writes 1e-07 for 1e-7, moves undeclared members to the end, writes an object of nulls as
// null, and refuses some values.
func rowJSON(b *columnar.Batch, row int32) []byte { return new(rowEncoder).encode(b, row) }

// rowEncoder is rowJSON for many rows. The zero value is ready.
type rowEncoder struct {
	schema  *columnar.Schema // of the last row
	entries []columnar.Entry
	text    []byte
}

// encode returns a row's JSON, which is valid until the next call.
func (e *rowEncoder) encode(b *columnar.Batch, row int32) []byte {
	if b.Schema != e.schema {
		e.schema, e.entries = b.Schema, b.Schema.Entries()
	}
	e.text = appendObject(e.text[:0], b, row, e.entries)
	return e.text
}

func appendObject(out []byte, b *columnar.Batch, row int32, entries []columnar.Entry) []byte {
	out = append(out, '{')
	begin := len(out)
	for _, e := range entries {
		if e.Column >= 0 && b.Cols[e.Column] == nil {
			continue
		}
		if undeclared.IsEntry(b.Schema, e) {
			var err error
			if out, err = appendUndeclared(out, b, row, e.Column); err == nil {
				continue
			}
		}
		if len(out) > begin {
			out = append(out, ',')
		}
		out = append(appendString(out, e.Name), ':')
		if e.Column < 0 {
			out = appendObject(out, b, row, e.Entries)
		} else {
			out = appendValue(out, b.Schema.Columns[e.Column].Type, b.Cols[e.Column], int(row))
		}
	}
	return append(out, '}')
}

// appendUndeclared appends the members in a column "*" inline, as the decoder of a redrive expects them.
func appendUndeclared(out []byte, b *columnar.Batch, row int32, column int) ([]byte, error) {
	objects, ok := b.Cols[column].(*array.String)
	if !ok || objects.IsNull(int(row)) {
		return out, nil
	}
	return undeclared.NewFilter(undeclared.Beside(b.Schema, column)).Append(out, scalar.Text(objects.Value(int(row))))
}

func appendValue(out []byte, t columnar.Type, col arrow.Array, row int) []byte {
	if texts, ok := col.(*array.String); ok && !col.IsNull(row) {
		if t.Kind == columnar.JSON {
			if compact, err := json.Marshal(json.RawMessage(scalar.Text(texts.Value(row)))); err == nil && texts.ValueLen(row) > 0 {
				return append(out, compact...)
			}
		}
		return appendString(out, texts.Value(row))
	}
	if floats, ok := col.(*array.Float64); ok && !col.IsNull(row) {
		return appendFloat(out, floats.Value(row))
	}
	if encoded, err := codec.AppendJSON(out, t, col, row); err == nil {
		return encoded
	}
	if times, ok := col.(*array.Timestamp); ok { // its year does not have four digits
		return appendString(out, time.UnixMicro(int64(times.Value(row))).UTC().Format(time.RFC3339Nano))
	}
	return append(out, "null"...) // a list with a value that JSON lacks
}

func appendFloat(out []byte, x float64) []byte {
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return appendString(out, fmt.Sprint(x))
	}
	return jsontext.AppendFloat(out, x, 64)
}

// appendString appends what json.Marshal returns for s, which has more escapes than a sink writes.
func appendString(out []byte, s string) []byte {
	for _, c := range s {
		switch {
		case c < ' ', c == '"', c == '\\', c == '<', c == '>', c == '&', c == '\u2028', c == '\u2029', c == utf8.RuneError:
			quoted, _ := json.Marshal(s)
			return append(out, quoted...)
		}
	}
	return append(append(append(out, '"'), s...), '"')
}
