package ask

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
)

// A batch that selects less than one row in sparse is copied before it is encoded, since that takes time for the other rows too.
const sparse = 8

// rowEncoder turns the rows of a batch into bytes: a key that sorts as the query orders, and the answer's columns.
type rowEncoder struct {
	order   []question.Term
	batch   *columnar.Batch
	encoder columnar.KeyEncoder
	keys    []columnar.Keys // for each term
	columns []*columnar.Buffer
	rows    []int32 // those of the batch that are selected
	one     [1]int32

	copies []*columnar.Buffer // the columns of a sparse batch
	passed []int32            // by mayPrecede
	term   []byte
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
		e.encoder.EncodeValues(b, []int{t.Column}, &e.keys[i])
	}
	for i, c := range e.columns {
		c.Reset(c.Type)
		c.Gather(b.Cols[i], e.rows)
	}
}

// dense returns the rows of b in a batch that selects a good part of its own. It is valid until the next call.
func (e *rowEncoder) dense(b *columnar.Batch) *columnar.Batch {
	if b.Len() == 0 || b.Len()*sparse >= b.Rows {
		return b
	}
	if e.copies == nil {
		e.copies = buffersOf(b.Schema)
	}
	copied := &columnar.Batch{Schema: b.Schema, Rows: b.Len()}
	for i, c := range e.copies {
		c.Reset(c.Type)
		c.Gather(b.Cols[i], b.Sel)
		copied.Cols = append(copied.Cols, c.Array())
	}
	return copied
}

// mayPrecede returns the rows of b that its first term does not put after a key. They are valid until the next call.
func (e *rowEncoder) mayPrecede(b *columnar.Batch, key []byte) *columnar.Batch {
	e.batch = b
	e.encoder.EncodeValues(b, []int{e.order[0].Column}, &e.keys[0])
	e.passed = e.passed[:0]
	for row := range b.Selected() {
		e.term = e.appendTerm(e.term[:0], 0, row)
		if bytes.Compare(e.term, key) <= 0 {
			e.passed = append(e.passed, row)
		}
	}
	return b.Select(e.passed)
}

func (e *rowEncoder) appendKey(dst []byte, i int) []byte {
	for term := range e.order {
		dst = e.appendTerm(dst, term, e.rows[i])
	}
	return dst
}

// appendTerm relies on null having the least encoding. No value's encoding is a prefix of another's, so inverting
// its bits reverses the order.
func (e *rowEncoder) appendTerm(dst []byte, term int, row int32) []byte {
	t := &e.order[term]
	key, at := e.keys[term].Key(row), len(dst)
	if t.Rank != nil && key[0] != 0 {
		bits := math.Float64bits(t.Rank(e.batch.Cols[t.Column].ValueStr(int(row))))
		dst = binary.BigEndian.AppendUint64(append(dst, key[0]), bits^(uint64(int64(bits)>>63)|1<<63)) // these bytes sort as floats do
	}
	dst = append(dst, key...)
	if null := key[0] == 0; null && !t.NullsFirst || !null && t.Descending {
		for ; at < len(dst); at++ {
			dst[at] = ^dst[at]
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
