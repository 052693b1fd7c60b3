package iceberg

import (
	"fmt"
	"slices"
	"sort"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/operators/columnar"
)

// converter turns the columns of rows, or of a list's elements, into the values that the table stores. Keys are
// compared and partitions computed on those, and a file that is rewritten keeps them as they are.
type converter struct {
	source, stored *columnar.Schema
	columns        []column
}

// column is a column and its field.
type column struct {
	name     string
	field    table.Field
	stored   columnar.Type
	convert  conversion
	key      bool
	optional []int // see scope; that struct is null where they all are
}

// A conversion returns a column of stored values, which is valid until its next call. It reports each value that
// does not fit, and leaves any other in its place.
type conversion func(values arrow.Array, fail func(row int, err error)) arrow.Array

func newConverter(source *columnar.Schema) *converter {
	return &converter{source: source, columns: make([]column, len(source.Columns))}
}

// convertRows returns the rows of an outbox's batch that fit, and reports the others. A delete needs only its key.
func (c *converter) convertRows(b *columnar.Batch, reject func(row int32, err error)) *columnar.Batch {
	rejected := map[int32]bool{}
	out := &columnar.Batch{Schema: c.stored, Rows: b.Rows, Back: b.Back}
	out.Cols = c.convert(b.Cols, func(in *column, i int, err error) {
		if row := int32(i); !rejected[row] && (in.key || !isDelete(b, row)) {
			rejected[row] = true
			reject(row, err)
		}
	})
	if len(rejected) == 0 {
		return out
	}
	return out.Select(slices.DeleteFunc(slices.Collect(b.Selected()), func(row int32) bool { return rejected[row] }))
}

func isDelete(b *columnar.Batch, row int32) bool { return b.Back != nil && b.Back[row] }

func (c *converter) convert(cols []arrow.Array, fail func(in *column, row int, err error)) []arrow.Array {
	stored := make([]arrow.Array, len(cols))
	for i, values := range cols {
		in := &c.columns[i]
		stored[i] = in.convert(values, func(row int, err error) { fail(in, row, err) })
		if !in.field.Required || values.NullN() == 0 {
			continue
		}
		err := fmt.Errorf("column %s: the table requires a value, but it is null", in.name)
		for row := range values.Len() {
			if values.IsNull(row) && (in.optional == nil || slices.ContainsFunc(in.optional, func(j int) bool { return cols[j].IsValid(row) })) {
				fail(in, row, err)
			}
		}
	}
	return stored
}

// listConversion converts the elements of lists, which keep their offsets.
func listConversion(elements *converter, stored columnar.Type) conversion {
	return func(values arrow.Array, fail func(int, error)) arrow.Array {
		lists, typ := values.(*array.List), stored.Arrow().(*arrow.ListType)
		failList := func(_ *column, element int, err error) {
			fail(sort.Search(lists.Len(), func(row int) bool {
				_, end := lists.ValueOffsets(row)
				return int(end) > element
			}), err)
		}
		var children []arrow.ArrayData
		for _, col := range elements.convert(columnar.Elements(lists), failList) {
			children = append(children, col.Data())
		}
		if !stored.Elem.Plain() {
			children = []arrow.ArrayData{array.NewData(typ.Elem(), children[0].Len(), []*memory.Buffer{nil}, children, 0, 0)}
		}
		return array.MakeFromData(array.NewData(typ, lists.Len(), lists.Data().Buffers(), children, lists.NullN(), lists.Data().Offset()))
	}
}
