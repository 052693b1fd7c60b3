package program

import (
	"encoding/json"
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Output turns the rows of a schema into values.
type Output[T any] struct {
	schema *columnar.Schema
	key    []spec.Value
	match  *bind.Match[T]

	decoders sync.Pool // of FromJSON
}

// NewOutput fails unless each field of T has a column. key is that of a table.
func NewOutput[T any](schema *columnar.Schema, key []spec.Value) (*Output[T], error) {
	row, err := bind.Of[T]()
	if err != nil {
		return nil, err
	}
	match, err := row.Match(schema)
	return &Output[T]{schema: schema, key: key, match: match}, err
}

// Each calls do with every selected row of b: its index, and its value or why it has none.
func (o *Output[T]) Each(b *columnar.Batch, do func(row int32, v T, err error)) {
	reader := o.match.Reader()
	reader.Reset(b.Cols)
	var v T
	for row := range b.Selected() {
		err := reader.Read(int(row), &v)
		if err != nil && isDelete(b, row) {
			err = o.readKey(b, int(row), &v)
		}
		do(row, v, err)
	}
}

// readKey reads a delete that has only its key, as after an edit of the pipeline. Other nulls become zeros.
func (o *Output[T]) readKey(b *columnar.Batch, row int, dst *T) error {
	cols := make([]arrow.Array, len(b.Cols))
	for i, c := range o.schema.Columns {
		one := columnar.NewBuffer(c.Type, 1)
		if b.Cols[i].IsNull(row) && !slices.ContainsFunc(o.key, func(k spec.Value) bool { return k.Text == c.Name }) {
			one.AppendZero()
		} else {
			one.AppendFrom(b.Cols[i], row)
		}
		cols[i] = one.Array()
	}
	reader := o.match.Reader()
	reader.Reset(cols)
	return reader.Read(0, dst)
}

// All returns the values of the selected rows of b, or the first error.
func (o *Output[T]) All(b *columnar.Batch) (values []T, failed error) {
	o.Each(b, func(_ int32, v T, err error) {
		values = append(values, v)
		if failed == nil {
			failed = err
		}
	})
	if failed != nil {
		return nil, failed
	}
	return values, nil
}

// FromJSON is All for rows in the format json. It is safe for concurrent use.
func (o *Output[T]) FromJSON(rows []json.RawMessage) (_ []T, err error) {
	decoder, reused := o.decoders.Get().(codec.Decoder)
	if !reused {
		if decoder, err = newDecoder(o.schema); err != nil {
			return nil, err
		}
	}
	for _, row := range rows {
		if err := decoder.Decode(row); err != nil {
			return nil, err
		}
	}
	defer o.decoders.Put(decoder)
	return o.All(decoder.Flush())
}
