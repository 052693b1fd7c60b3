package ask

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/question"
	"github.com/millrace/millrace/operators/columnar"
)

// rowEncoder turns the rows of a batch into bytes: a key that sorts as the query orders, and the answer's columns.
type rowEncoder struct {
	order   []question.Term
	batch   *columnar.Batch
	encoder columnar.KeyEncoder
	keys    []columnar.Keys // for each term
	columns []*columnar.Buffer
	rows    []int32 // those of the batch that are selected
	one     [1]int32
}

func newRowEncoder(c *question.Chain) *rowEncoder {
	return &rowEncoder{order: c.Order, keys: make([]columnar.Keys, len(c.Order)), columns: buffersOf(c.Answer)}
}

func buffersOf(schema *columnar.Schema) (columns []*columnar.Buffer) {
	for _, c := range schema.Columns {
		columns = append(columns, columnar.NewBuffer(c.Type, 0))
	}
	return columns
}

// begin takes a batch, whose rows are then named by their index in rows.
func (e *rowEncoder) begin(b *columnar.Batch) {
	e.batch = b
	if e.rows = slices.AppendSeq(e.rows[:0], b.Selected()); len(e.rows) == 0 {
		return
	}
	for i, t := range e.order {
		e.encoder.Encode(b, []int{t.Column}, 1, &e.keys[i])
	}
	for i, c := range e.columns {
		c.Reset(c.Type)
		c.Gather(b.Cols[i], e.rows)
	}
}

// appendKey relies on null having the least encoding. No value's encoding is a prefix of another's, so inverting
// its bits reverses the order.
func (e *rowEncoder) appendKey(dst []byte, i int) []byte {
	for term, t := range e.order {
		key, at := e.keys[term].Key(e.rows[i]), len(dst)
		if t.Rank != nil && key[0] != 0 {
			bits := math.Float64bits(t.Rank(e.batch.Cols[t.Column].ValueStr(int(e.rows[i]))))
			dst = binary.BigEndian.AppendUint64(append(dst, key[0]), bits^(uint64(int64(bits)>>63)|1<<63)) // these bytes sort as floats do
		}
		dst = append(dst, key...)
		if null := key[0] == 0; null && !t.NullsFirst || !null && t.Descending {
			for ; at < len(dst); at++ {
				dst[at] = ^dst[at]
			}
		}
	}
	return dst
}

func (e *rowEncoder) appendValues(dst []byte, i int) []byte {
	e.one[0] = int32(i)
	for _, c := range e.columns {
		dst = c.Encode(dst, e.one[:])
	}
	return dst
}

// The size of the batches of a rowDecoder.
const (
	batchRows  = 4096
	batchBytes = 4 << 20
)

// rowDecoder turns the results of appendValues into batches.
type rowDecoder struct {
	schema      *columnar.Schema
	columns     []*columnar.Buffer
	emit        func(*columnar.Batch) error
	rows, bytes int
}

func newRowDecoder(schema *columnar.Schema, emit func(*columnar.Batch) error) *rowDecoder {
	return &rowDecoder{schema: schema, columns: buffersOf(schema), emit: emit}
}

func (d *rowDecoder) add(values []byte) (err error) {
	d.rows, d.bytes = d.rows+1, d.bytes+len(values)
	for _, c := range d.columns {
		if values, err = c.Decode(values, 1); err != nil {
			return err
		}
	}
	if d.rows < batchRows && d.bytes < batchBytes {
		return nil
	}
	return d.flush()
}

func (d *rowDecoder) flush() error {
	if d.rows == 0 {
		return nil
	}
	b := &columnar.Batch{Schema: d.schema, Rows: d.rows}
	for _, c := range d.columns {
		b.Cols = append(b.Cols, c.Array())
	}
	err := d.emit(b)
	for _, c := range d.columns {
		c.Reset(c.Type)
	}
	d.rows, d.bytes = 0, 0
	return err
}
