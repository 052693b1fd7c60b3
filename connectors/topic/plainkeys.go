package topic

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// This file has the formats of keys that need no schema registry.

// integerKeys are the formats of Kafka's IntegerSerializer and LongSerializer: big endian, in two's complement.
var integerKeys = map[string]*codec.Format{"int32": integerKey("int32", 4), "int64": integerKey("int64", 8)}

func integerKey(name string, size int) *codec.Format {
	check := func(schema *columnar.Schema, cfg spec.Config) error {
		if len(schema.Columns) == 1 && schema.Columns[0].Type.Kind == columnar.Int64 {
			return nil
		}
		e := spec.Errorf(cfg.Pos, "schema-mismatch", "key_format %s needs a key of one int64 column, but the key is %s", name, schema)
		e.Hint = "make the key one such column, or use key_format: json"
		return e
	}
	return &codec.Format{
		Name: name, Kinds: codec.Messages,
		NewEncoder: func(schema *columnar.Schema, cfg spec.Config) (codec.Encoder, error) {
			return integerEncoder{size}, check(schema, cfg)
		},
		NewDecoder: func(schema *columnar.Schema, _ []string, cfg spec.Config) (codec.Decoder, error) {
			return &integerDecoder{size: size, schema: schema}, check(schema, cfg)
		},
	}
}

type integerEncoder struct{ size int }

// Encode implements codec.Encoder.
func (e integerEncoder) Encode(dst []byte, b *columnar.Batch, row int32) ([]byte, error) {
	name, column := b.Schema.Columns[0].Name, b.Cols[0].(*array.Int64)
	switch n := column.Value(int(row)); {
	case column.IsNull(int(row)):
		return dst, fmt.Errorf("%s is null, which a binary integer cannot be; filter such rows out, or use key_format: json", name)
	case e.size == 8:
		return binary.BigEndian.AppendUint64(dst, uint64(n)), nil
	case n < math.MinInt32 || n > math.MaxInt32:
		return dst, fmt.Errorf("%s is %d, which is out of the range of int32; use key_format: int64", name, n)
	default:
		return binary.BigEndian.AppendUint32(dst, uint32(n)), nil
	}
}

// Header implements codec.Encoder.
func (integerEncoder) Header() []byte { return nil }

type integerDecoder struct {
	size   int
	schema *columnar.Schema
	values []int64
}

// Decode implements codec.Decoder.
func (d *integerDecoder) Decode(key []byte) error {
	switch {
	case len(key) != d.size:
		return fmt.Errorf("it has %d bytes, but key_format int%d reads %d", len(key), 8*d.size, d.size)
	case d.size == 8:
		d.values = append(d.values, int64(binary.BigEndian.Uint64(key)))
	default:
		d.values = append(d.values, int64(int32(binary.BigEndian.Uint32(key))))
	}
	return nil
}

// Rows implements codec.Decoder.
func (d *integerDecoder) Rows() int { return len(d.values) }

// Flush implements codec.Decoder.
func (d *integerDecoder) Flush() *columnar.Batch {
	b := &columnar.Batch{Schema: d.schema, Rows: len(d.values), Cols: []arrow.Array{columnar.Integers(d.schema.Columns[0].Type, d.values)}}
	d.values = d.values[:0]
	return b
}

var errNoJSON = errors.New("it is not JSON; if keys are text, replace key_format and the key's column with record: {COLUMN: key}")

// bareJSONKey decodes the JSON key of one column, which is an object or the column's bare value.
type bareJSONKey struct {
	codec.Decoder
	opening []byte // of the object around a bare value
	closing []byte
	buf     []byte // reused
}

func newBareJSONKey(objects codec.Decoder, column columnar.Column) *bareJSONKey {
	d := &bareJSONKey{Decoder: objects}
	path := column.Path()
	if path == nil {
		path = []string{column.Name}
	}
	for _, name := range path {
		quoted, _ := json.Marshal(name) // a string cannot fail
		d.opening = fmt.Appendf(d.opening, "{%s:", quoted)
		d.closing = append(d.closing, '}')
	}
	return d
}

// Decode implements codec.Decoder.
func (d *bareJSONKey) Decode(key []byte) error {
	if bytes.HasPrefix(bytes.TrimSpace(key), []byte("{")) {
		return d.Decoder.Decode(key)
	}
	if !json.Valid(key) {
		return errNoJSON
	}
	d.buf = append(d.buf[:0], d.opening...)
	d.buf = append(d.buf, key...)
	d.buf = append(d.buf, d.closing...)
	return d.Decoder.Decode(d.buf)
}
