package join

import (
	"encoding/binary"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// The encodings of a column in a block.
const (
	plainColumn  = iota // see columnar.Buffer.Encode
	packedColumn        // integers without nulls; see appendPacked
)

// columnRows holds rows of one input of a boundedJoin, by column. A block of such rows exists only in temporary state.
// It is encoded like this, with sizes in bytes:
//
//	rows (4)   each held column after its encoding (1)   if any row has one, each trace context after its length (4)
type columnRows struct {
	*boundedSide
	cols   []*columnar.Buffer // by column of the schema; nil unless the column is in held, or is a row ID that is read
	traces columnar.Traces
	rows   int
}

func newColumnRows(side *boundedSide, capacity int) *columnRows {
	r := &columnRows{boundedSide: side, cols: make([]*columnar.Buffer, len(side.schema.Columns))}
	for c, column := range side.schema.Columns {
		if side.readsID || slices.Contains(side.held, c) {
			r.cols[c] = columnar.NewBuffer(column.Type, capacity)
		}
	}
	return r
}

func (r *columnRows) reset() {
	for _, col := range r.cols {
		if col != nil {
			col.Reset(col.Type)
		}
	}
	r.traces.Reset()
	r.rows = 0
}

// add appends one or more rows of a batch.
func (r *columnRows) add(b *columnar.Batch, rows []int32) {
	for _, c := range r.held {
		col := r.cols[c]
		if len(rows) == b.Rows && isInteger(col.Type) && b.Cols[c].NullN() == 0 {
			col.I64 = append(col.I64, columnar.Int64s(b.Cols[c])...)
			col.SetLen(len(col.I64))
			continue
		}
		had := len(col.F64)
		col.Gather(b.Cols[c], rows)
		for i, v := range col.F64[had:] {
			if v == 0 {
				col.F64[had+i] = 0 // the incremental operators do not keep -0
			}
		}
	}
	if b.Traces != nil {
		for n, i := range rows {
			r.traces.Add(r.rows+n, b.Traces.At(i))
		}
	}
	r.rows += len(rows)
}

// bytes returns the size of all values.
func (r *columnRows) bytes() int {
	size := r.traces.Bytes()
	for _, c := range r.held {
		size += r.cols[c].Bytes()
	}
	return size
}

// bytesOf returns the size of a copy of some rows.
func (r *columnRows) bytesOf(rows []int32) (size int) {
	for _, c := range r.held {
		size += r.cols[c].BytesOf(rows)
	}
	if r.traces.OrNil() != nil {
		for _, i := range rows {
			size += len(r.traces.At(i))
		}
	}
	return size
}

// batch returns the rows as a batch, without copying them. The columns that are not in r.held are nil.
func (r *columnRows) batch() *columnar.Batch {
	b := &columnar.Batch{Schema: r.schema, Cols: make([]arrow.Array, len(r.cols)), Rows: r.rows, Traces: r.traces.OrNil()}
	for _, c := range r.held {
		b.Cols[c] = r.cols[c].Array()
	}
	return b
}

// encode appends a block of consecutive rows to dst.
func (r *columnRows) encode(dst []byte, rows []int32) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(rows)))
	for _, c := range r.held {
		if col := r.cols[c]; isInteger(col.Type) && col.Array().NullN() == 0 {
			dst = appendPacked(append(dst, packedColumn), col.I64[rows[0]:][:len(rows)])
		} else {
			dst = col.Encode(append(dst, plainColumn), rows)
		}
	}
	if r.traces.OrNil() != nil {
		for _, i := range rows {
			trace := r.traces.At(i)
			dst = append(binary.LittleEndian.AppendUint32(dst, uint32(len(trace))), trace...)
		}
	}
	return dst
}

// decode appends the rows of a block.
func (r *columnRows) decode(block []byte) (err error) {
	n, rest := int(binary.LittleEndian.Uint32(block)), block[4:]
	for _, c := range r.held {
		col := r.cols[c]
		if rest[0] == packedColumn {
			col.I64, rest = unpack(col.I64, rest[1:], n)
			col.SetLen(len(col.I64))
		} else if rest, err = col.Decode(rest[1:], n); err != nil {
			return err
		}
	}
	for row := r.rows; len(rest) > 0; row++ {
		end := 4 + binary.LittleEndian.Uint32(rest)
		r.traces.Add(row, rest[4:end])
		rest = rest[end:]
	}
	r.rows += n
	return nil
}

// sequence holds 0, 1, 2, ...
type sequence []int32

// upTo returns the numbers below n, which must not be modified.
func (s *sequence) upTo(n int) []int32 {
	for len(*s) < n {
		*s = append(*s, int32(len(*s)))
	}
	return (*s)[:n]
}
