// Package reread is how a running source replaces rows of its table, all of them or those of some partitions.
//
// The source begins a Step, sends the rows as they are now, and ends the Step. Whoever holds the table deletes the old
// rows at one of the two points. To do so at the end changes only the rows that differ, and never shows a gap.
//
// The source of a compacted topic sends no row again. It asks for a [Sweep].
package reread

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// Step is the beginning or the end of a replacement. It is both if no row is sent. The names of its fields are stored.
type Step struct {
	Begins, Ends bool
	// Before is the offset of the first new row.
	Before int64
	Span   Span
	// Sweep, if set, takes the place of Begins, Ends and Span. Before is then the offset of the next row.
	Sweep *Sweep `json:",omitempty"`
}

// Span is the rows that meet all bounds of any of its elements. The nil Span has all rows.
type Span [][]Bound

// Bound restricts a column of the key to some Values, or else to [From, To), of which either can be nil.
// Each is encoded as in a key.
type Bound struct {
	Column   string
	From, To []byte   `json:",omitempty"`
	Values   [][]byte `json:",omitempty"`
}

// Encode returns the only value of an array for a Bound.
func Encode(t columnar.Type, value arrow.Array) []byte {
	schema, _ := columnar.NewSchema(columnar.Column{Name: "value", Type: t}) // one column has no duplicate
	var keys columnar.Keys
	new(columnar.KeyEncoder).EncodeValues(&columnar.Batch{Schema: schema, Cols: []arrow.Array{value}, Rows: 1}, []int{0}, &keys)
	return keys.Key(0)
}

// Filter returns a function that reports whether the span has a row, given its encoded key of these columns.
func (s Span) Filter(key []columnar.Column) (func(key []byte) bool, error) {
	if s == nil {
		return func([]byte) bool { return true }, nil
	}
	var kinds []columnar.Kind
	places := map[string]int{}
	for i, c := range key {
		kinds, places[c.Name] = append(kinds, c.Type.Kind), i
	}
	for _, b := range slices.Concat(s...) {
		if _, ok := places[b.Column]; !ok {
			return nil, fmt.Errorf("the table's key lacks the column %s, by which it is partitioned", b.Column)
		}
	}
	return func(key []byte) bool {
		excludes := func(b Bound) bool { return !b.has(valueIn(key, kinds, places[b.Column])) }
		return slices.ContainsFunc(s, func(all []Bound) bool { return !slices.ContainsFunc(all, excludes) })
	}, nil
}

// valueIn returns the i-th value of an encoded key.
func valueIn(key []byte, kinds []columnar.Kind, i int) []byte {
	rest := key[columnar.KeyLen(key, kinds[:i]):]
	return rest[:columnar.KeyLen(rest, kinds[i:i+1])]
}

func (b Bound) has(value []byte) bool {
	if b.Values != nil {
		return slices.ContainsFunc(b.Values, func(v []byte) bool { return bytes.Equal(v, value) })
	}
	return bytes.Compare(value, b.From) >= 0 && (b.To == nil || bytes.Compare(value, b.To) < 0)
}
