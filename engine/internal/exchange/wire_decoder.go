package exchange

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/bitutil"

	"github.com/millrace/millrace/operators/columnar"
)

// maxNames bounds the names of sources and splits that a Decoder keeps for reuse.
const maxNames = 4096

var errDamaged = errors.New("invalid encoded rows")

// Decoder decodes what an Encoder wrote. It is for one goroutine.
type Decoder struct {
	batch   columnar.Batch
	cols    []columnar.Buffer
	times   []int64
	before  []int64
	back    []bool
	cells   columnar.Cells
	pos     columnar.Positions
	from    []columnar.Origin
	origins []columnar.Origin // the origins of the current message, by number
	traces  columnar.Traces
	names   map[string]string
}

// NewDecoder returns a decoder for batches of a schema.
func NewDecoder(schema *columnar.Schema) *Decoder {
	n := len(schema.Columns)
	return &Decoder{batch: columnar.Batch{Schema: schema, Cols: make([]arrow.Array, n)}, cols: make([]columnar.Buffer, n), names: map[string]string{}}
}

// Decode returns the batch in src, which it does not retain. The batch is valid until the next call.
// It has neither Sel nor Keys, and the columns that were not carried are nil.
func (d *Decoder) Decode(src []byte) (*columnar.Batch, error) {
	r, b := &wireReader{rest: src}, &d.batch
	*b = columnar.Batch{Schema: b.Schema, Cols: b.Cols, Rows: int(r.upTo(min(8*uint64(len(src)), math.MaxInt32)))}
	if columns := r.upTo(math.MaxInt32); int(columns) != len(b.Cols) {
		r.fail(fmt.Errorf("%d columns instead of %d", columns, len(b.Cols)))
	}
	parts := r.upTo(allParts)
	d.readColumns(r)
	if parts&hasEventTimes != 0 {
		d.times = r.deltas(d.times, b.Rows)
		b.EventTime = d.times
	}
	if parts&hasBefore != 0 {
		d.before = r.deltas(d.before, b.Rows)
		b.Before = d.before
	}
	if parts&hasBack != 0 {
		d.readBack(r)
	}
	if parts&hasUnchanged != 0 {
		d.readUnchanged(r)
	}
	if parts&hasPositions != 0 {
		d.readPositions(r)
		d.pos.Overtaken = parts&isOvertaken != 0
	}
	if parts&hasOrigins != 0 {
		d.readOrigins(r)
	}
	if parts&hasTraces != 0 {
		d.readTraces(r)
	}
	if len(r.rest) > 0 {
		r.fail(fmt.Errorf("%d bytes follow them", len(r.rest)))
	}
	if r.err != nil {
		return nil, fmt.Errorf("%w: %w", errDamaged, r.err)
	}
	return b, nil
}

func (d *Decoder) readColumns(r *wireReader) {
	b, none := &d.batch, true
	carried := r.bits(len(b.Cols))
	clear(b.Cols)
	for i, c := range b.Schema.Columns {
		if r.err != nil || !bitutil.BitIsSet(carried, i) {
			continue
		}
		d.cols[i].Reset(c.Type)
		rest, err := d.cols[i].Decode(r.rest, b.Rows)
		if err != nil {
			r.fail(fmt.Errorf("column %q: %w", c.Name, err))
			return
		}
		r.rest = rest
		b.Cols[i] = d.cols[i].Array()
		none = false
	}
	if none {
		r.bits(b.Rows)
	}
}

func (d *Decoder) readBack(r *wireReader) {
	bits := r.bits(d.batch.Rows)
	if r.err != nil {
		return
	}
	d.back = resize(d.back, d.batch.Rows)
	for i := range d.back {
		d.back[i] = bitutil.BitIsSet(bits, i)
	}
	d.batch.Back = d.back
}

func (d *Decoder) readUnchanged(r *wireReader) {
	b, last := &d.batch, columnar.Cell{Row: -1}
	d.cells = d.cells[:0]
	for range r.upTo(uint64(len(r.rest))) {
		c := columnar.Cell{Row: int32(r.upTo(math.MaxInt32)), Column: int32(r.upTo(math.MaxInt32))}
		if int(c.Row) >= b.Rows || int(c.Column) >= len(b.Cols) || c.Row < last.Row || c.Row == last.Row && c.Column <= last.Column {
			r.fail(errors.New("an unchanged cell is out of place"))
			return
		}
		d.cells, last = append(d.cells, c), c
	}
	b.Unchanged = d.cells
}

func (d *Decoder) readPositions(r *wireReader) {
	d.pos = columnar.Positions{
		Source:    d.name(r.string()),
		Split:     d.name(r.string()),
		Partition: int32(r.upTo(math.MaxUint32)),
		Reading:   int64(r.upTo(math.MaxUint64)),
		Offset:    r.deltas(d.pos.Offset, d.batch.Rows),
	}
	d.batch.Pos = &d.pos
}

func (d *Decoder) readOrigins(r *wireReader) {
	if d.batch.Pos == nil {
		r.fail(errors.New("origins without positions"))
	}
	if r.err != nil { // otherwise the offsets have shown that the rows exist
		return
	}
	d.from, d.origins = resize(d.from, d.batch.Rows), append(d.origins[:0], columnar.Origin{})
	for i := range d.from {
		number := int(r.upTo(uint64(len(d.origins))))
		if number == len(d.origins) {
			d.origins = append(d.origins, columnar.NewOrigin(d.name(r.string()), int32(r.upTo(math.MaxUint32))))
		}
		d.from[i] = d.origins[number]
	}
	d.pos.From = d.from
}

func (d *Decoder) readTraces(r *wireReader) {
	d.traces.Reset()
	for i := 0; i < d.batch.Rows && r.err == nil; i++ {
		d.traces.Add(i, r.string())
	}
	d.batch.Traces = d.traces.OrNil()
}

// name returns text as a string, without allocating if it has been seen before.
func (d *Decoder) name(text []byte) string {
	name, ok := d.names[string(text)]
	if !ok {
		if len(d.names) == maxNames {
			clear(d.names)
		}
		name = string(text)
		d.names[name] = name
	}
	return name
}

// wireReader consumes a message. After the first error it returns zero values.
type wireReader struct {
	rest []byte
	err  error
}

var errTruncated = errors.New("truncated")

func (r *wireReader) fail(err error) {
	r.rest = nil
	if r.err == nil {
		r.err = err
	}
}

// upTo reads a number that must not exceed limit.
func (r *wireReader) upTo(limit uint64) uint64 {
	n, width := binary.Uvarint(r.rest)
	switch {
	case width <= 0:
		r.fail(errTruncated)
	case n > limit:
		r.fail(fmt.Errorf("%d where at most %d is possible", n, limit))
	default:
		r.rest = r.rest[width:]
		return n
	}
	return 0
}

func (r *wireReader) bytes(n int) []byte {
	if n > len(r.rest) {
		r.fail(errTruncated)
		return nil
	}
	head := r.rest[:n]
	r.rest = r.rest[n:]
	return head
}

func (r *wireReader) bits(n int) []byte { return r.bytes((n + 7) / 8) }

func (r *wireReader) string() []byte { return r.bytes(int(r.upTo(math.MaxInt32))) }

// deltas reads n values into the memory of into.
func (r *wireReader) deltas(into []int64, n int) []int64 {
	src, last := r.rest, int64(0)
	if n > len(src) { // each value takes at least a byte
		r.fail(errTruncated)
		return into
	}
	into = resize(into, n)
	for i := range into {
		zigzag, width := binary.Uvarint(src)
		if width <= 0 {
			r.fail(errTruncated)
			return into
		}
		last += int64(zigzag>>1) ^ -int64(zigzag&1)
		into[i], src = last, src[width:]
	}
	r.rest = src
	return into
}

// resize returns a slice of n undefined elements in the memory of s. It is never nil.
func resize[T any](s []T, n int) []T { return slices.Grow(s[:0], max(n, 1))[:n] }
