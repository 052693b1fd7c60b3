package stdout

import (
	"cmp"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

// order sorts the rows of an epoch, which come from several tasks, by event time and key. The sort
// must be stable: rows of one key keep their order, such as that of their ranks or changes.
type order struct {
	byEventTime bool
	columns     []int
}

func newOrder(in connectors.SinkInput) order {
	names := in.Groups
	if in.Table { // by event time a delete could pass the change before it
		names = nil
		for _, key := range in.Key {
			names = append(names, key.Text)
		}
	}
	var times, others []int // the windows in a table's key stand in for event time
	for _, name := range names {
		switch i := in.Schema.Index(name); {
		case i < 0:
		case in.Schema.Columns[i].Type.Kind == columnar.Timestamp:
			times = append(times, i)
		default:
			others = append(others, i)
		}
	}
	return order{byEventTime: !in.Table, columns: append(times, others...)}
}

// sortValue is a value of any type. Only the field of its type is set.
type sortValue struct {
	integer int64
	float   float64
	text    string
}

// key returns the values by which a row is sorted. cells are its values as text.
func (o order) key(b *columnar.Batch, row int32, cells []string) (key []sortValue) {
	if o.byEventTime {
		key = append(key, sortValue{})
		if b.EventTime != nil {
			key[0].integer = b.EventTime[row]
		}
	}
	for _, i := range o.columns {
		key = append(key, valueOf(b.Cols[i], int(row), cells[i]))
	}
	return key
}

func valueOf(a arrow.Array, row int, text string) sortValue {
	if a.IsNull(row) {
		return sortValue{integer: columnar.MinTime}
	}
	switch a := a.(type) {
	case *array.Int64, *array.Decimal64, *array.Timestamp:
		return sortValue{integer: columnar.Int64s(a)[row]}
	case *array.Float64:
		return sortValue{float: a.Value(row)}
	}
	return sortValue{text: text}
}

func compareKeys(a, b []sortValue) int {
	return slices.CompareFunc(a, b, func(a, b sortValue) int {
		return cmp.Or(cmp.Compare(a.integer, b.integer), cmp.Compare(a.float, b.float), strings.Compare(a.text, b.text))
	})
}
