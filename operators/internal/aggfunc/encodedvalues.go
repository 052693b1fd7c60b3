package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// encodedValues holds the non-null values of an argument encoded as keys, by physical row.
//
// Encoding takes time for every row of the batch, selected or not, and a batch of a quiet stream spans
// thousands of windows. So it encodes a batch once for all its windows.
type encodedValues struct {
	columnar.Keys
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
	v.cols[0] = arg
	v.selected = columnar.Batch{Cols: v.cols[:], Rows: arg.Len(), Sel: rows}
	v.encoder.Encode(&v.selected, []int{0}, 1, &v.Keys)
}
