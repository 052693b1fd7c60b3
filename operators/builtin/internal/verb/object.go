package verb

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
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

// unbox appends one member of the object in each row of boxes; see expr.Options.Objects. A row without
// an object gets null, or zero if the column cannot be null: such a row is not selected.
func unbox(to *columnar.Buffer, boxes *array.List, member int) {
	values := columnar.Elements(boxes)[member]
	for row := range boxes.Len() {
		switch from, end := boxes.ValueOffsets(row); {
		case from < end:
			to.AppendFrom(values, int(from))
		case to.Type.Nullable:
			to.AppendNull()
		default:
			to.AppendZero()
		}
	}
}
