package topic

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
)

// recordKeys computes the keys of a sink's records.
type recordKeys interface {
	// encode returns a row's key, or nil if it has none. The key is valid until the next call.
	encode(b *columnar.Batch, row int32) ([]byte, error)
}

// keyEncoder writes keys as text or JSON.
type keyEncoder struct {
	cols []int
	// always gives every row a key, as a table requires. A null is then encoded as [null].
	always bool
	buf    []byte // reused
}

func newKeyEncoder(schema *columnar.Schema, names []string, always bool) *keyEncoder {
	k := &keyEncoder{always: always, buf: []byte{}} // an empty key is not a missing one
	for _, n := range names {
		i := schema.Index(n)
		if i < 0 {
			panic("topic: no key column " + n) // the dsl has checked the names
		}
		k.cols = append(k.cols, i)
	}
	return k
}

func (k *keyEncoder) encode(b *columnar.Batch, row int32) ([]byte, error) {
	var err error
	if len(k.cols) == 1 {
		if c := k.cols[0]; !b.Cols[c].IsNull(int(row)) {
			k.buf, err = appendText(k.buf[:0], b.Schema.Columns[c].Type, b.Cols[c], row)
			return k.buf, keyError(b, c, err)
		}
		if !k.always {
			return nil, nil
		}
	}
	k.buf = append(k.buf[:0], '[')
	for i, c := range k.cols {
		if i > 0 {
			k.buf = append(k.buf, ',')
		}
		if k.buf, err = codec.AppendJSON(k.buf, b.Schema.Columns[c].Type, b.Cols[c], int(row)); err != nil {
			return nil, keyError(b, c, err)
		}
	}
	k.buf = append(k.buf, ']')
	return k.buf, nil
}

func keyError(b *columnar.Batch, c int, err error) error {
	if err != nil {
		return fmt.Errorf("key column %s: %w", b.Schema.Columns[c].Name, err)
	}
	return nil
}

// appendText appends a key or header value: strings and bytes verbatim, dates without quotes, other types as JSON.
func appendText(dst []byte, t columnar.Type, values arrow.Array, row int32) ([]byte, error) {
	switch a := values.(type) {
	case *array.String:
		return append(dst, a.Value(int(row))...), nil
	case *array.Date64:
		return columnar.AppendDate(dst, int64(a.Value(int(row)))), nil
	case *array.Binary:
		return append(dst, a.Value(int(row))...), nil
	}
	return codec.AppendJSON(dst, t, values, int(row))
}
