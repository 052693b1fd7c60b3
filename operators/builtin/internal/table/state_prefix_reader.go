package table

import (
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// PrefixReader reads the rows of a table whose keys have a prefix, and reuses its memory. Rows that are
// on disk stay there, so there can be any number of them.
type PrefixReader struct {
	under  statekey.Prefix
	cursor statestore.Cursor
	slots  []statestore.Slot
	key    []byte
}

// Each calls fn with the first limit rows whose keys have the prefix, in key order; 0 is no limit. A row is in a slot
// of page, which may be t or a copy. Its key is valid during the call. fn must not add or remove keys of t.
func (r *PrefixReader) Each(t *statestore.Table, partition int32, prefix []byte, limit int, fn func(key []byte, page *statestore.Table, s statestore.Slot) error) (err error) {
	visit := func(page *statestore.Table, slots []statestore.Slot) error {
		for _, s := range slots {
			r.key = page.Key(r.key[:0], s)
			if err := fn(r.key, page, s); err != nil {
				return err
			}
		}
		return nil
	}
	span := r.under.Of(partition, prefix, limit)
	if !t.Partial() {
		if r.slots, err = t.FetchRange(span, r.slots[:0]); err != nil {
			return err
		}
		return visit(t, r.slots)
	}
	for r.cursor.Open(t, span); r.cursor.Next(); {
		if err := visit(r.cursor.Page, r.cursor.Slots); err != nil {
			return err
		}
	}
	return r.cursor.Err()
}

// Fields holds the encoded values of a row, by column. They point into what was passed to Split.
type Fields struct {
	kinds  []columnar.Kind
	values [][]byte
}

// NewFields returns Fields for rows of some columns.
func NewFields(columns []columnar.Column) Fields {
	f := Fields{values: make([][]byte, len(columns))}
	for _, c := range columns {
		f.kinds = append(f.kinds, c.Type.Kind)
	}
	return f
}

// Split sets some columns from their encoding.
func (f *Fields) Split(encoded []byte, columns []int) {
	for _, c := range columns {
		n := columnar.KeyLen(encoded, f.kinds[c:c+1])
		f.values[c], encoded = encoded[:n], encoded[n:]
	}
}

// Append appends the encoding of some columns.
func (f *Fields) Append(dst []byte, columns []int) []byte {
	for _, c := range columns {
		dst = append(dst, f.values[c]...)
	}
	return dst
}
