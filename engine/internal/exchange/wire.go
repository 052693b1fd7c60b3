package exchange

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow/bitutil"

	"github.com/millrace/millrace/operators/columnar"
)

// The encoding of a batch that travels to another shard. Numbers are uvarints, a string is its length
// and its bytes, and deltas are the zigzag varints of each value minus the one before it, modulo 2^64.
//
//	rows, columns  the number of rows, and of columns in the schema
//	parts          the set of optional parts below
//	carried        a bit per column
//	columns        each carried one, as columnar.Buffer.Encode writes it. Without any, a zero bit per
//	               row takes their place, so that the size of a message always bounds its rows.
//	event times    deltas
//	before         deltas
//	back           a bit per row
//	unchanged      a count, then the row and column of each cell
//	positions      source, split, partition, reading, then the offsets as deltas
//	origins        per row: 0 if unknown, else its number in order of appearance, from 1. The first
//	               appearance is followed by source and partition.
//	traces         a string per row
//
// The record that holds a message has the version and the checksum.
const (
	hasEventTimes = 1 << iota
	hasBefore
	hasBack
	hasUnchanged
	hasPositions
	hasOrigins
	hasTraces
	isOvertaken

	allParts = 1<<iota - 1
)

// Carry selects what travels with the rows. Event times, retractions, unchanged cells and traces always do.
type Carry struct {
	Columns           []bool // by column; nil means all columns that the batch has
	Positions, Before bool
}

func (c Carry) column(b *columnar.Batch, i int) bool {
	return b.Cols[i] != nil && (c.Columns == nil || c.Columns[i])
}

// Encoder encodes rows for a Decoder in another process. It leaves out the keys, which cost less to
// compute again than to send. The zero value is ready for use by one goroutine.
type Encoder struct {
	column  columnar.Buffer
	all     []int32 // 0, 1, 2, ...
	cells   columnar.Cells
	origins map[columnar.Origin]uint64
}

// Append appends the given rows of b to dst. rows holds physical indexes; b.Sel is ignored.
func (e *Encoder) Append(dst []byte, b *columnar.Batch, rows []int32, what Carry) []byte {
	e.cells = b.Unchanged.Gather(e.cells, rows)
	positions := what.Positions && b.Pos != nil
	parts := partIf(b.EventTime != nil, hasEventTimes) | partIf(what.Before && b.Before != nil, hasBefore) |
		partIf(b.Back != nil, hasBack) | partIf(len(e.cells) > 0, hasUnchanged) | partIf(traced(b.Traces, rows), hasTraces) |
		partIf(positions, hasPositions) | partIf(positions && b.Pos.From != nil, hasOrigins) | partIf(positions && b.Pos.Overtaken, isOvertaken)

	dst = appendNumbers(dst, uint64(len(rows)), uint64(len(b.Cols)), parts)
	dst = e.appendColumns(dst, b, rows, what)
	if parts&hasEventTimes != 0 {
		dst = appendDeltas(dst, b.EventTime, rows)
	}
	if parts&hasBefore != 0 {
		dst = appendDeltas(dst, b.Before, rows)
	}
	if parts&hasBack != 0 {
		dst = appendBits(dst, len(rows), func(j int) bool { return b.Back[rows[j]] })
	}
	if parts&hasUnchanged != 0 {
		dst = appendNumbers(dst, uint64(len(e.cells)))
		for _, c := range e.cells {
			dst = appendNumbers(dst, uint64(c.Row), uint64(c.Column))
		}
	}
	if parts&hasPositions != 0 {
		dst = appendString(appendString(dst, b.Pos.Source), b.Pos.Split)
		dst = appendNumbers(dst, uint64(uint32(b.Pos.Partition)), uint64(b.Pos.Reading))
		dst = appendDeltas(dst, b.Pos.Offset, rows)
	}
	if parts&hasOrigins != 0 {
		dst = e.appendOrigins(dst, b.Pos.From, rows)
	}
	if parts&hasTraces != 0 {
		for _, i := range rows {
			dst = appendString(dst, b.Traces.At(i))
		}
	}
	return dst
}

func (e *Encoder) appendColumns(dst []byte, b *columnar.Batch, rows []int32, what Carry) []byte {
	dst = appendBits(dst, len(b.Cols), func(i int) bool { return what.column(b, i) })
	for len(e.all) < len(rows) {
		e.all = append(e.all, int32(len(e.all)))
	}
	start := len(dst)
	for i, values := range b.Cols {
		if what.column(b, i) {
			e.column.Reset(b.Schema.Columns[i].Type)
			e.column.Gather(values, rows)
			dst = e.column.Encode(dst, e.all[:len(rows)])
		}
	}
	if len(dst) == start {
		dst = append(dst, make([]byte, (len(rows)+7)/8)...)
	}
	return dst
}

// appendOrigins writes origins by name: an Origin itself is a handle that only this process knows.
func (e *Encoder) appendOrigins(dst []byte, from []columnar.Origin, rows []int32) []byte {
	if e.origins == nil {
		e.origins = map[columnar.Origin]uint64{}
	}
	clear(e.origins)
	e.origins[columnar.Origin{}] = 0
	for _, i := range rows {
		o := from[i]
		if number, known := e.origins[o]; known {
			dst = binary.AppendUvarint(dst, number)
			continue
		}
		number := uint64(len(e.origins))
		e.origins[o] = number
		dst = appendString(appendNumbers(dst, number), o.Source())
		dst = appendNumbers(dst, uint64(uint32(o.Partition())))
	}
	return dst
}

func partIf(present bool, part uint64) uint64 {
	if present {
		return part
	}
	return 0
}

// traced reports whether one of the rows has a trace context.
func traced(t *columnar.Traces, rows []int32) bool {
	if t.OrNil() == nil {
		return false
	}
	for _, i := range rows {
		if t.At(i) != nil {
			return true
		}
	}
	return false
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func appendString[S string | []byte](dst []byte, s S) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

func appendDeltas(dst []byte, values []int64, rows []int32) []byte {
	var last int64
	for _, i := range rows {
		dst = binary.AppendVarint(dst, values[i]-last)
		last = values[i]
	}
	return dst
}

func appendBits(dst []byte, n int, isSet func(int) bool) []byte {
	start := len(dst)
	dst = append(dst, make([]byte, (n+7)/8)...)
	for i := range n {
		if isSet(i) {
			bitutil.SetBit(dst[start:], i)
		}
	}
	return dst
}
