package join

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// resultBuilder copies the rows that a hashJoin has listed into a batch.
type resultBuilder struct {
	shape  *pairShape
	needed []bool // by column; a column that is not needed is null
	cols   []*columnar.Buffer
	nulls  []*columnar.Constant
	traces columnar.Traces
	batch  columnar.Batch
}

func newResultBuilder(shape *pairShape, needed []bool) *resultBuilder {
	return &resultBuilder{
		shape: shape, needed: needed, cols: verb.NewBuffers(shape.schema.Columns), nulls: nullColumns(shape.schema),
		batch: columnar.Batch{Schema: shape.schema, Cols: make([]arrow.Array, len(needed))},
	}
}

// build returns the listed pairs as a batch. If one input's list is empty, it returns the other input's rows without
// partners. The batch is valid until the next call.
func (t *resultBuilder) build(inputs [2]*columnRows, rows [2][]int32) *columnar.Batch {
	t.batch.Rows = max(len(rows[0]), len(rows[1]))
	for c, col := range t.cols {
		col.Reset(col.Type)
		if t.needed[c] {
			t.fill(c, inputs, rows)
		}
		if col.Len() > 0 {
			t.batch.Cols[c] = col.Array()
		} else {
			t.batch.Cols[c] = t.nulls[c].Array(t.batch.Rows)
		}
	}
	t.fillTraces(inputs, rows)
	return &t.batch
}

// fill copies the values of an output column from the first input that has the column and has rows listed. If there is
// no such input, the column stays empty.
func (t *resultBuilder) fill(column int, inputs [2]*columnRows, rows [2][]int32) {
	if column == len(t.shape.from) {
		t.fillSide(t.cols[column], rows)
		return
	}
	for input, at := range t.shape.from[column] {
		if at >= 0 && len(rows[input]) > 0 && inputs[input].cols[at] != nil {
			t.cols[column].Take(inputs[input].cols[at], rows[input])
			return
		}
	}
}

// fillSide fills sideColumn.
func (t *resultBuilder) fillSide(col *columnar.Buffer, rows [2][]int32) {
	side := bothSides
	for input, name := range sideNames {
		if len(rows[1-input]) == 0 {
			side = name
		}
	}
	for range t.batch.Rows {
		col.AppendString(side)
	}
}

// fillTraces gives each result the trace context of its left row, or else of its right one.
func (t *resultBuilder) fillTraces(inputs [2]*columnRows, rows [2][]int32) {
	t.traces.Reset()
	traced := inputs[0].traces.OrNil() != nil || inputs[1].traces.OrNil() != nil
	for i := 0; traced && i < t.batch.Rows; i++ {
		var trace []byte
		for input, r := range inputs {
			if trace == nil && len(rows[input]) > 0 {
				trace = r.traces.At(rows[input][i])
			}
		}
		t.traces.Add(i, trace)
	}
	t.batch.Traces = t.traces.OrNil()
}

func nullColumns(schema *columnar.Schema) (nulls []*columnar.Constant) {
	for _, c := range schema.Columns {
		nulls = append(nulls, columnar.NewConstant(c.Type, (*columnar.Buffer).AppendNull))
	}
	return nulls
}
