package rowbuffer

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/bitutil"

	"github.com/millrace/millrace/operators/columnar"
)

// Block stores copies of rows by column, in insertion order.
type Block struct {
	Cols   []*columnar.Buffer
	Times  []int64 // event time
	Keys   columnar.Keys
	Traces columnar.Traces

	// Where each row came from; from is an index into origins.list, 0 if that is not known.
	from   []int32
	offset []int64

	charged int // bytes charged to state, including overhead
}

// origins numbers splits from 1; 0 is the unknown origin.
type origins struct {
	list []columnar.Origin
	by   map[columnar.Origin]int32
	last int32 // the latest result of number
}

func newOrigins() *origins {
	return &origins{list: make([]columnar.Origin, 1), by: map[columnar.Origin]int32{{}: 0}}
}

func (o *origins) number(at columnar.Origin) int32 {
	if o.list[o.last] == at {
		return o.last
	}
	n, ok := o.by[at]
	if !ok {
		n = int32(len(o.list))
		o.by[at] = n
		o.list = append(o.list, at)
	}
	o.last = n
	return n
}

// of returns the number of the split of a batch that has only one.
func (o *origins) of(pos *columnar.Positions) int32 {
	if pos == nil {
		return 0
	}
	if last := o.list[o.last]; o.last > 0 && last.Partition() == pos.Partition && last.Source() == pos.Source {
		return o.last
	}
	return o.number(columnar.NewOrigin(pos.Source, pos.Partition))
}

func newBlock(schema *columnar.Schema) *Block {
	b := &Block{}
	for _, c := range schema.Columns {
		b.Cols = append(b.Cols, columnar.NewBuffer(c.Type, 0))
	}
	b.Keys.Off = []int32{0}
	return b
}

// Len returns the number of rows.
func (b *Block) Len() int { return len(b.Times) }

func (b *Block) reset() {
	for _, c := range b.Cols {
		c.Reset(c.Type)
	}
	b.Traces.Reset()
	b.Times = b.Times[:0]
	b.from = b.from[:0]
	b.offset = b.offset[:0]
	b.Keys.Off = b.Keys.Off[:1]
	b.Keys.Data = b.Keys.Data[:0]
	b.Keys.Hash = b.Keys.Hash[:0]
	b.Keys.Partition = b.Keys.Partition[:0]
}

// reserveLike gives an empty block room for a little more than another block holds.
func (b *Block) reserveLike(other *Block) {
	for i, c := range b.Cols {
		o := other.Cols[i]
		c.I64 = growLike(c.I64, o.I64)
		c.F64 = growLike(c.F64, o.F64)
		c.Off = growLike(c.Off, o.Off)
		c.Data = growLike(c.Data, o.Data)
	}
	b.Times = growLike(b.Times, other.Times)
	b.from = growLike(b.from, other.from)
	b.offset = growLike(b.offset, other.offset)
	k, o := &b.Keys, &other.Keys
	k.Off = growLike(k.Off, o.Off)
	k.Data = growLike(k.Data, o.Data)
	k.Hash = growLike(k.Hash, o.Hash)
	k.Partition = growLike(k.Partition, o.Partition)
}

func growLike[T any](s, other []T) []T { return slices.Grow(s, len(other)+len(other)/16) }

// bytes returns the size of the rows.
func (b *Block) bytes() int {
	n := 44*len(b.Times) + len(b.Keys.Data) + b.Traces.Bytes()
	for _, c := range b.Cols {
		n += c.Bytes()
	}
	return n
}

// memory returns the allocated size, including spare capacity.
func (b *Block) memory() int {
	n := 8*(cap(b.Times)+cap(b.offset)+cap(b.Keys.Hash)) + 4*(cap(b.from)+cap(b.Keys.Off)+cap(b.Keys.Partition)) + cap(b.Keys.Data)
	for _, c := range b.Cols {
		n += c.Memory()
	}
	return n + b.Traces.Memory()
}

// maxText limits the bytes in one column of a block, whose offsets have 31 bits.
const maxText = 1 << 30

// add copies rows of a batch.
func (b *Block) add(src *columnar.Batch, rows []int32, o *origins) error {
	for i, c := range b.Cols {
		c.Gather(src.Cols[i], rows)
	}
	b.addTraces(src.Traces, rows)
	b.Times = gather(b.Times, src.EventTime, rows)
	b.addKeys(src.Keys, rows)
	b.addPositions(src.Pos, rows, o)
	return b.check()
}

// addPositions copies the positions of rows; pos is nil if they have none.
func (b *Block) addPositions(pos *columnar.Positions, rows []int32, o *origins) {
	b.from = slices.Grow(b.from, len(rows))
	if pos != nil && pos.From != nil {
		for _, i := range rows {
			b.from = append(b.from, o.number(pos.From[i]))
		}
	} else {
		from := o.of(pos)
		for range rows {
			b.from = append(b.from, from)
		}
	}
	if pos != nil {
		b.offset = gather(b.offset, pos.Offset, rows)
	} else {
		b.offset = append(b.offset, make([]int64, len(rows))...)
	}
}

// positions sets into to the positions of rows and returns it, or nil if none has one.
func (b *Block) positions(into *columnar.Positions, rows []int32, o *origins) *columnar.Positions {
	if !slices.ContainsFunc(rows, func(i int32) bool { return b.from[i] > 0 }) {
		return nil
	}
	into.Offset, into.From = gather(into.Offset[:0], b.offset, rows), slices.Grow(into.From[:0], len(rows))
	for _, i := range rows {
		into.From = append(into.From, o.list[b.from[i]])
	}
	return into
}

// addTraces copies the trace contexts of rows that are about to be added.
func (b *Block) addTraces(src *columnar.Traces, rows []int32) {
	if src == nil {
		return
	}
	for i, row := range rows {
		b.Traces.Add(b.Len()+i, src.At(row))
	}
}

// addKeys copies the keys of rows.
func (b *Block) addKeys(src *columnar.Keys, rows []int32) {
	k := &b.Keys
	k.Hash, k.Partition = gather(k.Hash, src.Hash, rows), gather(k.Partition, src.Partition, rows)
	k.Off = slices.Grow(k.Off, len(rows))
	for _, i := range rows {
		k.Data = append(k.Data, src.Key(i)...)
		k.Off = append(k.Off, int32(len(k.Data)))
	}
}

// gather appends the given elements of src.
func gather[T any](dst, src []T, rows []int32) []T {
	n := len(dst)
	dst = slices.Grow(dst, len(rows))[:n+len(rows)]
	added := dst[n:]
	for j, i := range rows {
		added[j] = src[i]
	}
	return dst
}

// check returns an error if a column exceeds maxText.
func (b *Block) check() error {
	size := len(b.Keys.Data)
	for _, c := range b.Cols {
		size = max(size, len(c.Data))
	}
	if size > maxText {
		return fmt.Errorf("the rows around one event time (%d us) have more than %d MiB in one column; keep fewer columns, or distribute the keys over more tasks", b.Times[0], maxText>>20)
	}
	return nil
}

// compare orders two rows with the same event time by source, partition and offset, then by
// value and trace context (results of windows have no position). Rows that
// compare equal are interchangeable.
func (b *Block) compare(o *origins, i, j int32) int {
	if b.from[i] != b.from[j] {
		return o.list[b.from[i]].Compare(o.list[b.from[j]])
	}
	if c := cmp.Compare(b.offset[i], b.offset[j]); c != 0 {
		return c
	}
	for _, col := range b.Cols {
		if c := compareValues(col, i, j); c != 0 {
			return c
		}
	}
	return bytes.Compare(b.Traces.At(i), b.Traces.At(j))
}

func compareValues(b *columnar.Buffer, i, j int32) int {
	if x, y := b.IsNull(int(i)), b.IsNull(int(j)); x || y {
		return bit(y) - bit(x)
	}
	switch b.Type.Kind {
	case columnar.Int64, columnar.Timestamp, columnar.Date, columnar.Decimal:
		return cmp.Compare(b.I64[i], b.I64[j])
	case columnar.Float64:
		return cmp.Compare(math.Float64bits(b.F64[i]), math.Float64bits(b.F64[j]))
	case columnar.Bool:
		return bit(bitutil.BitIsSet(b.Bits, int(i))) - bit(bitutil.BitIsSet(b.Bits, int(j)))
	case columnar.List:
		return compareLists(b, i, j)
	}
	return bytes.Compare(b.Data[b.Off[i]:b.Off[i+1]], b.Data[b.Off[j]:b.Off[j+1]])
}

// compareLists compares two lists lexicographically.
func compareLists(b *columnar.Buffer, i, j int32) int {
	x, y := b.Off[i], b.Off[j]
	for ; x < b.Off[i+1] && y < b.Off[j+1]; x, y = x+1, y+1 {
		for _, column := range b.Elems {
			if c := compareValues(column, x, y); c != 0 {
				return c
			}
		}
	}
	return cmp.Compare(b.Off[i+1]-x, b.Off[j+1]-y)
}

func bit(v bool) int {
	if v {
		return 1
	}
	return 0
}

// Arrays wraps the columns; they are valid until the block changes.
func (b *Block) Arrays(into []arrow.Array) []arrow.Array {
	into = into[:0]
	for _, c := range b.Cols {
		into = append(into, c.Array())
	}
	return into
}

// take copies rows of another block.
func (b *Block) take(src *Block, rows []int32) {
	b.takeValues(src, rows)
	b.addKeys(&src.Keys, rows)
}

// takeValues is like take, but leaves the keys out.
func (b *Block) takeValues(src *Block, rows []int32) {
	for i, c := range b.Cols {
		c.Take(src.Cols[i], rows)
	}
	b.addTraces(src.Traces.OrNil(), rows)
	b.Times = gather(b.Times, src.Times, rows)
	b.from = gather(b.from, src.from, rows)
	b.offset = gather(b.offset, src.offset, rows)
}
