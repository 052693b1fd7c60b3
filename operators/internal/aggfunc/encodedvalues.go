package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
)

// encodedValues holds the non-null values of an argument encoded as keys, by physical row.
//
// Encoding takes time for every row of the batch, selected or not, and a batch of a quiet stream spans
// thousands of windows. So it encodes a batch once for all its windows.
type encodedValues struct {
	columnar.Keys
	schema   *columnar.Schema // of a value; needed only for lists and boxed objects
	boxed    bool             // see Argument.Object
	boxes    *array.List
	members  []int
	encoder  columnar.KeyEncoder
	batch    uint64 // the Input.batches that the keys belong to
	cols     [1]arrow.Array
	rows     []int32
	selected columnar.Batch
}

// of makes the values of p.Rows available.
func (v *encodedValues) of(p *Input, arg arrow.Array) {
	rows := p.Rows
	if p.whole != nil {
		if v.batch == p.batches {
			return
		}
		v.batch, rows = p.batches, p.whole
	}
	if arg.NullN() > 0 {
		v.rows = v.rows[:0]
		for _, row := range rows {
			if arg.IsValid(int(row)) {
				v.rows = append(v.rows, row)
			}
		}
		rows = v.rows
	}
	if len(rows) == 0 {
		return
	}
	if v.boxed {
		v.ofObjects(arg.(*array.List))
		return
	}
	v.cols[0] = arg
	v.selected = columnar.Batch{Schema: v.schema, Cols: v.cols[:], Rows: arg.Len(), Sel: rows}
	v.encoder.Encode(&v.selected, []int{0}, 1, &v.Keys)
}

// ofObjects encodes the members of each object as one key, so that objects sort by their first member.
func (v *encodedValues) ofObjects(boxes *array.List) {
	for len(v.members) < len(v.schema.Columns) {
		v.members = append(v.members, len(v.members))
	}
	v.boxes, v.selected = boxes, columnar.Batch{Schema: v.schema, Cols: columnar.Elements(boxes), Rows: boxes.ListValues().Len()}
	v.encoder.Encode(&v.selected, v.members, 1, &v.Keys)
}

// value is Key for an argument that may be boxed.
func (v *encodedValues) value(row int32) []byte {
	if v.boxed {
		element, _ := v.boxes.ValueOffsets(int(row))
		row = int32(element)
	}
	return v.Key(row)
}
