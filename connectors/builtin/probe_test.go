package builtin_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// The format probe gets values into a pipeline and out of it, without the help of a format under test.
// It reads the positions of a subject and of one of its values, and writes a row as describe does.
func init() {
	codec.Register(&codec.Format{
		Name:   "probe",
		Schema: func(declared *columnar.Schema, _ spec.Config) (*columnar.Schema, error) { return declared, nil },
		NewDecoder: func(schema *columnar.Schema, _ []string, _ spec.Config) (codec.Decoder, error) {
			return &probeDecoder{schema: schema}, nil
		},
		NewEncoder: func(*columnar.Schema, spec.Config) (codec.Encoder, error) { return probeEncoder{}, nil },
	})
	source, _ := connectors.Default.Source("file")
	sink, _ := connectors.Default.Sink("file")
	source.Formats, sink.Formats = append(slices.Clip(source.Formats), "probe"), append(slices.Clip(sink.Formats), "probe")
}

type probeDecoder struct {
	schema *columnar.Schema
	rows   []members
}

func (d *probeDecoder) Decode(line []byte) error {
	var subject, i int
	if _, err := fmt.Sscan(string(line), &subject, &i); err != nil {
		return err
	}
	s := subjects()[subject]
	d.rows = append(d.rows, s.row(i, s.values[i]))
	return nil
}

func (d *probeDecoder) Rows() int { return len(d.rows) }

func (d *probeDecoder) Flush() *columnar.Batch {
	defer func() { d.rows = nil }()
	return batchOf(d.schema, d.rows...)
}

type probeEncoder struct{}

func (probeEncoder) Header() []byte { return nil }

func (probeEncoder) Encode(dst []byte, b *columnar.Batch, row int32) ([]byte, error) {
	return append(dst, describe(b.Schema, b.Cols, int(row))...), nil
}

func batchOf(schema *columnar.Schema, rows ...members) *columnar.Batch {
	b := &columnar.Batch{Schema: schema, Rows: len(rows)}
	for i, c := range schema.Columns {
		column := columnar.NewBuffer(c.Type, 0)
		for _, row := range rows {
			appendValue(column, row[i])
		}
		b.Cols = append(b.Cols, column.Array())
	}
	return b
}

func appendValue(to *columnar.Buffer, value any) {
	switch v := value.(type) {
	case nil:
		to.AppendNull()
	case bool:
		to.AppendBool(v)
	case int:
		to.AppendInt64(int64(v))
	case float64:
		to.AppendFloat64(v)
	case string:
		to.AppendString(v)
	case time.Time:
		to.AppendInt64(v.UnixMicro())
	case list:
		for _, element := range v {
			for i, member := range asMembers(element) {
				appendValue(to.Elems[i], member)
			}
		}
		to.AppendList()
	default:
		panic(fmt.Sprintf("no column holds a %T", v))
	}
}

func asMembers(value any) members {
	if m, ok := value.(members); ok {
		return m
	}
	return members{value}
}

// describe returns a line that is the same only for equal rows. JSON is equal whatever its white space.
func describe(schema *columnar.Schema, columns []arrow.Array, row int) string {
	var parts []string
	for i, c := range schema.Columns {
		if c.Name != "change" { // of a table
			parts = append(parts, describeValue(c.Type, columns[i], row))
		}
	}
	return strings.Join(parts, " ")
}

func describeValue(t columnar.Type, column arrow.Array, row int) string {
	if column.IsNull(row) {
		return "null"
	}
	switch a := column.(type) {
	case *array.List:
		var elements []string
		for from, to := a.ValueOffsets(row); from < to; from++ {
			elements = append(elements, describe(t.Elem, columnar.Elements(a), int(from)))
		}
		return "[" + strings.Join(elements, ", ") + "]"
	case *array.String:
		var compact bytes.Buffer
		if t.Kind == columnar.JSON && json.Compact(&compact, []byte(a.Value(row))) == nil {
			return "json " + compact.String()
		}
		return strconv.QuoteToASCII(a.Value(row))
	case *array.Binary:
		return strconv.QuoteToASCII(a.ValueString(row))
	case *array.Decimal64:
		return string(columnar.AppendDecimal(nil, int64(a.Value(row)), t.Scale))
	case *array.Timestamp:
		return time.UnixMicro(int64(a.Value(row))).UTC().Format(time.RFC3339Nano)
	}
	return column.ValueStr(row)
}
