package columnar

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// A list column consists of offsets and element columns: items: [{sku: string, qty: int64}] has one
// column for every sku in the batch and one for every qty. Scalar elements use one unnamed column.

// ListOf returns the type of lists whose elements have the columns of elem. Any list can be null.
func ListOf(elem *Schema) Type { return Type{Kind: List, Nullable: true, Elem: elem} }

// Plain reports whether s describes list elements that are not objects.
func (s *Schema) Plain() bool { return len(s.Columns) == 1 && s.Columns[0].Name == "" }

// elemText returns the type of a list's elements as a schema writes it.
func (s *Schema) elemText(declared bool) string {
	if s.Plain() {
		return s.Columns[0].Type.text(declared)
	}
	return s.text(s.Entries(), declared)
}

// elemArrow returns the layout of a list's elements: objects are a struct of all their columns.
func (s *Schema) elemArrow() arrow.DataType {
	if s.Plain() {
		return s.Columns[0].Type.Arrow()
	}
	fields := make([]arrow.Field, len(s.Columns))
	for i, c := range s.Columns {
		fields[i] = arrow.Field{Name: c.Name, Type: c.Type.Arrow(), Nullable: true}
	}
	return arrow.StructOf(fields...)
}

// Elements returns the element columns of a list column. ValueOffsets(i) gives the range of row i.
func Elements(lists *array.List) []arrow.Array {
	objects, ok := lists.ListValues().(*array.Struct)
	if !ok {
		return []arrow.Array{lists.ListValues()}
	}
	columns := make([]arrow.Array, objects.NumField())
	for i := range columns {
		columns[i] = objects.Field(i)
	}
	return columns
}

// AppendList appends the list of all elements that were appended to Elems since the last
// one. The entries of a map can be in any order; if a key repeats, its last entry counts.
func (b *Buffer) AppendList() {
	if b.Type.Map != nil {
		b.sortEntries(false)
	}
	b.endList()
}

func (b *Buffer) endList() {
	b.Off = append(b.Off, int32(b.Elems[0].Len()))
	b.added()
}

// resetElems empties the element columns, whose types may change.
func (b *Buffer) resetElems() {
	columns := b.Type.Elem.Columns
	for len(b.Elems) < len(columns) {
		b.Elems = append(b.Elems, &Buffer{})
	}
	b.Elems = b.Elems[:len(columns)]
	for i, c := range columns {
		b.Elems[i].Reset(c.Type)
	}
}

// gatherLists appends the lists of rows.
func (b *Buffer) gatherLists(a *array.List, rows []int32) {
	b.picked = b.picked[:0]
	had := b.Elems[0].Len()
	for _, i := range rows {
		if a.IsNull(int(i)) {
			b.Off = append(b.Off, int32(had+len(b.picked)))
			b.null()
			continue
		}
		from, to := a.ValueOffsets(int(i))
		for ; from < to; from++ {
			b.picked = append(b.picked, int32(from))
		}
		b.Off = append(b.Off, int32(had+len(b.picked)))
		b.added()
	}
	if len(b.picked) == 0 {
		return
	}
	for i, column := range Elements(a) {
		b.Elems[i].Gather(column, b.picked)
	}
}

// elemData returns the elements as the child of a list array.
func (b *Buffer) elemData(t arrow.DataType) arrow.ArrayData {
	if b.Type.Elem.Plain() {
		return b.Elems[0].Array().Data()
	}
	columns := make([]arrow.ArrayData, len(b.Elems))
	for i, e := range b.Elems {
		columns[i] = e.Array().Data()
	}
	return array.NewData(t, b.Elems[0].Len(), []*memory.Buffer{nil}, columns, 0, 0)
}

// encodeLists appends the lengths of lists and the values of their elements.
func (b *Buffer) encodeLists(dst []byte, rows []int32) []byte {
	b.picked = b.picked[:0]
	for _, i := range rows {
		dst = binary.AppendUvarint(dst, uint64(b.Off[i+1]-b.Off[i]))
		for e := b.Off[i]; e < b.Off[i+1]; e++ {
			b.picked = append(b.picked, e)
		}
	}
	for _, e := range b.Elems {
		dst = e.Encode(dst, b.picked)
	}
	return dst
}

func (b *Buffer) decodeLists(src []byte, n int) (rest []byte, err error) {
	if n > len(src) { // each length takes a byte
		return nil, fmt.Errorf("%w: truncated", ErrValues)
	}
	had, off := uint64(b.Elems[0].Len()), len(b.Off)
	end := had
	for range n {
		size, width := binary.Uvarint(src)
		if end += size; width <= 0 || size > math.MaxInt32 || end > math.MaxInt32 {
			b.Off = b.Off[:off]
			return nil, fmt.Errorf("%w: a list of %d elements", ErrValues, size)
		}
		b.Off = append(b.Off, int32(end))
		src = src[width:]
	}
	for _, e := range b.Elems {
		if src, err = e.Decode(src, int(end-had)); err != nil {
			b.Off = b.Off[:off]
			return nil, err
		}
	}
	b.SetLen(b.n + n)
	return src, nil
}

// listsAsBytes returns b with the list columns among cols encoded as bytes in the given rows, so that whole
// rows can be compared as keys.
func listsAsBytes(b *Batch, cols []int, rows []int32) *Batch {
	out := b
	for _, c := range cols {
		lists, ok := b.Cols[c].(*array.List)
		if !ok {
			continue
		}
		if out == b {
			copied := *b
			copied.Cols, out = slices.Clone(b.Cols), &copied
		}
		out.Cols[c] = encodeEach(b.Schema.Columns[c].Type, lists, rows)
	}
	return out
}

// encodeEach returns the encoding of each list in rows, and null elsewhere.
func encodeEach(t Type, lists *array.List, rows []int32) arrow.Array {
	all := NewBuffer(t, 0)
	one := &Buffer{}
	text := NewBuffer(Type{Kind: Bytes}, lists.Len())
	all.gatherLists(lists, rows)
	for j, i := range rows {
		if all.IsNull(j) {
			continue
		}
		for text.Len() < int(i) {
			text.AppendNull()
		}
		one.Reset(t) // separately, or nulls in other rows would change the bytes
		one.Take(all, []int32{int32(j)})
		text.Data = one.Encode(text.Data, []int32{0})
		text.AppendBytes(nil)
	}
	for text.Len() < lists.Len() {
		text.AppendNull()
	}
	return text.Array()
}
