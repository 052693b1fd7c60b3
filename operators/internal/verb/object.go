package verb

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Within returns a column of a list's elements as a member of the object at path. Elements that are not
// objects become the column at path.
func Within(path []string, c columnar.Column) columnar.Column {
	member := c.Path()
	if member == nil && c.Name != "" {
		member = []string{c.Name}
	}
	return columnar.Member(c.Type, slices.Concat(path, member)...)
}

// ObjectOptions is Options for a place that also takes an object.
func ObjectOptions(v spec.Value) expr.Options {
	opts := Options(v)
	opts.Objects = true
	return opts
}

// Unboxer makes a column of one member of the objects that a program computes.
type Unboxer struct {
	Member int // an index into the program's Members
	column int // of a projection
	values columnar.Buffer
}

// Unbox returns the column. A row without an object gets null, or zero if it cannot be null and so is not selected.
func (u *Unboxer) Unbox(computed arrow.Array, t columnar.Type) arrow.Array {
	boxes := computed.(*array.List)
	values := columnar.Elements(boxes)[u.Member]
	if values.Len() == boxes.Len() { // every row has its object
		return values
	}
	u.values.Reset(t)
	for row := range boxes.Len() {
		switch from, end := boxes.ValueOffsets(row); {
		case from < end:
			u.values.AppendFrom(values, int(from))
		case t.Nullable:
			u.values.AppendNull()
		default:
			u.values.AppendZero()
		}
	}
	return u.values.Array()
}
