package aggfunc

import (
	"bytes"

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
	unhashed bool             // nothing reads Keys.Hash or calls earlier
	boxes    *array.List
	members  []int
	encoder  columnar.KeyEncoder
	batch    uint64 // the Input.batches that the keys belong to
	cols     [1]arrow.Array
	rows     []int32
	selected columnar.Batch
	recent   []int32 // by hash of group and value: an index in Input.Rows, possibly of an earlier input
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
	v.encode([]int{0})
}

func (v *encodedValues) encode(columns []int) {
	if v.unhashed {
		v.encoder.EncodeValues(&v.selected, columns, &v.Keys)
	} else {
		v.encoder.Encode(&v.selected, columns, 1, &v.Keys)
	}
}

// ofObjects encodes the members of each object as one key, so that objects sort by their first member.
func (v *encodedValues) ofObjects(boxes *array.List) {
	for len(v.members) < len(v.schema.Columns) {
		v.members = append(v.members, len(v.members))
	}
	v.boxes, v.selected = boxes, columnar.Batch{Schema: v.schema, Cols: columnar.Elements(boxes), Rows: boxes.ListValues().Len()}
	v.encode(v.members)
}

// value is Key for an argument that may be boxed.
func (v *encodedValues) value(row int32) []byte { return v.Key(v.index(row)) }

// index returns where the keys have the value of a row.
func (v *encodedValues) index(row int32) int32 {
	if v.boxed {
		element, _ := v.boxes.ValueOffsets(int(row))
		return int32(element)
	}
	return row
}

// recentValues is the number of pairs of a group and a value that earlier can remember.
const recentValues = 4096

// earlier returns the index of an earlier row of p with the group and value of the j-th, or -1 if it knows none. A set
// thus handles its frequent values once per batch. The j-th value must not be null.
func (v *encodedValues) earlier(p *Input, arg arrow.Array, j int) int {
	if v.recent == nil {
		v.recent = make([]int32, recentValues)
	}
	own := v.index(p.Rows[j])
	entry := &v.recent[(v.Hash[own]+uint64(p.Slots[j])*0x9e3779b97f4a7c15>>32)%recentValues]
	if k := int(*entry); k < j && p.Slots[k] == p.Slots[j] && arg.IsValid(int(p.Rows[k])) {
		if other := v.index(p.Rows[k]); v.Hash[other] == v.Hash[own] && bytes.Equal(v.Key(other), v.Key(own)) {
			return k
		}
	}
	*entry = int32(j)
	return -1
}
