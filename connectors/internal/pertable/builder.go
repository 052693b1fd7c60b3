package pertable

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

// columnOverhead is about the memory of a batch's column, beside its values.
const columnOverhead = 512

// builder joins the rows of events into one batch. It finds the columns by their IDs, and makes missing ones null.
type builder struct {
	schema  *columnar.Schema
	columns []dbcopy.Column
	buffers []columnar.Buffer
	back    []bool
	all     []int32 // 0, 1, 2 and so on
}

func newBuilder(schema *columnar.Schema, columns []dbcopy.Column) *builder {
	b := &builder{schema: schema, columns: columns, buffers: make([]columnar.Buffer, len(columns))}
	b.reset()
	return b
}

func (b *builder) reset() {
	b.back = b.back[:0]
	for i, c := range b.columns {
		b.buffers[i].Reset(c.Type)
	}
}

func (b *builder) add(e dbcopy.Event) {
	for row := range e.Rows.Rows {
		b.back = append(b.back, e.Rows.Back != nil && e.Rows.Back[row])
		if row == len(b.all) {
			b.all = append(b.all, int32(row))
		}
	}
	for i, c := range b.columns {
		if at := indexOf(e.Table, c.ID); at >= 0 && sameType(e.Table.Columns[at], c) {
			b.buffers[i].Gather(e.Rows.Cols[at], b.all[:e.Rows.Rows])
		}
		for b.buffers[i].Len() < len(b.back) {
			b.buffers[i].AppendNull()
		}
	}
}

// batch is valid until reset.
func (b *builder) batch() *columnar.Batch {
	out := &columnar.Batch{Schema: b.schema, Rows: len(b.back), Back: b.back}
	for i := range b.buffers {
		out.Cols = append(out.Cols, b.buffers[i].Array())
	}
	return out
}

func batchBytes(b *columnar.Batch) (bytes int) {
	for _, values := range b.Cols {
		bytes += dataBytes(values.Data())
	}
	return bytes
}

func dataBytes(data arrow.ArrayData) (bytes int) {
	for _, buffer := range data.Buffers() {
		if buffer != nil {
			bytes += buffer.Len()
		}
	}
	for _, child := range data.Children() {
		bytes += dataBytes(child)
	}
	return bytes
}
