package verb

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// memberRemover removes OutColumn.Without from the objects in one column of a projection.
type memberRemover struct {
	column int
	filter *undeclared.Filter
	values columnar.Buffer
	text   []byte
}

// remove returns the column without the members. A value that is no object stays as it is.
func (r *memberRemover) remove(column arrow.Array, t columnar.Type) arrow.Array {
	objects, ok := column.(*array.String)
	if !ok || objects.NullN() == objects.Len() { // nothing reads the column
		return column
	}
	r.values.Reset(t)
	for row := range objects.Len() {
		if objects.IsNull(row) {
			r.values.AppendNull()
			continue
		}
		text, err := r.filter.Append(append(r.text[:0], '{'), scalar.Text(objects.Value(row)))
		r.text = append(text, '}')
		if err != nil {
			r.values.AppendString(objects.Value(row))
		} else {
			r.values.AppendBytes(r.text)
		}
	}
	return r.values.Array()
}
