package dataflow

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// rowJSON encodes a row as a JSON object, omitting columns that are nil. Bytes become
// base64, timestamps RFC 3339, and non-finite floats strings.
func rowJSON(b *columnar.Batch, row int32) []byte {
	return appendObject(nil, b, row, b.Schema.Entries())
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
		name, _ := json.Marshal(e.Name)
		out = append(append(out, name...), ':')
		if e.Column < 0 {
			out = appendObject(out, b, row, e.Entries)
			continue
		}
		if t := b.Schema.Columns[e.Column].Type; t.Kind == columnar.List {
			var err error
			if out, err = codec.AppendJSON(out, t, b.Cols[e.Column], int(row)); err != nil {
				out = append(out, "null"...)
			}
			continue
		}
		v, err := json.Marshal(jsonValue(b.Cols[e.Column], b.Schema.Columns[e.Column].Type.Kind, int(row)))
		if err != nil {
			v = []byte("null")
		}
		out = append(out, v...)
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

func jsonValue(a arrow.Array, kind columnar.Kind, row int) any {
	if a.IsNull(row) {
		return nil
	}
	switch a := a.(type) {
	case *array.Boolean:
		return a.Value(row)
	case *array.Int64:
		return a.Value(row)
	case *array.Float64:
		if v := a.Value(row); math.IsNaN(v) || math.IsInf(v, 0) {
			return fmt.Sprint(v)
		}
		return a.Value(row)
	case *array.Decimal64:
		return json.Number(columnar.AppendDecimal(nil, int64(a.Value(row)), columnar.ScaleOf(a)))
	case *array.Timestamp:
		return time.UnixMicro(int64(a.Value(row))).UTC().Format(time.RFC3339Nano)
	case *array.Date64:
		return string(columnar.AppendDate(nil, int64(a.Value(row))))
	case *array.String:
		if v := a.Value(row); kind == columnar.JSON && json.Valid([]byte(v)) {
			return json.RawMessage(v)
		}
		return a.Value(row)
	case *array.Binary:
		return base64.StdEncoding.EncodeToString(a.Value(row))
	}
	return nil
}
