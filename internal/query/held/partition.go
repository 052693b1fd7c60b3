package held

import (
	"slices"
	"sort"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// A batch is full at either size, as a topic source's is.
	batchRows  = 4096
	batchBytes = 4 << 20
	// A batch is repacked once more than one in deadShare of its rows are dead.
	deadShare = 5
)

// partition holds rows of the offsets [from, next).
type partition struct {
	schema     *columnar.Schema
	timeColumn int  // -1 if the sink has no time
	keyTimes   Span // covers the keys of a table's rows; see keyTime
	from, next int64
	batches    []*batch // in the order of offsets; none is empty
	bytes      int64    // as of the last repack
}

// batch is some rows in the order of their offsets. Those that a later record has replaced are dead.
type batch struct {
	columns        []*columnar.Buffer // those of the schema, and then the records' keys
	offsets, times []int64
	live           []int32
	timeColumn     int

	// These are set by seal.
	arrays []arrow.Array // nil if rows have been added since
	bytes  int64
	span   Span // covers the times of the rows
}

// add appends some rows of a read.
func (p *partition) add(read *connectors.Read, rows []int32) {
	columns := append(slices.Clip(read.Batch.Cols), read.Record[0])
	for len(rows) > 0 {
		if len(p.batches) == 0 || p.batches[len(p.batches)-1].isFull() {
			p.batches = append(p.batches, p.newBatch())
		}
		b := p.batches[len(p.batches)-1]
		count := min(len(rows), batchRows-len(b.offsets))
		b.add(columns, read.Batch.Pos.Offset, read.Timestamps, rows[:count])
		rows = rows[count:]
	}
}

func (p *partition) newBatch() *batch {
	b := &batch{timeColumn: p.timeColumn}
	for _, c := range p.schema.Columns {
		b.columns = append(b.columns, columnar.NewBuffer(c.Type, 0))
	}
	b.columns = append(b.columns, columnar.NewBuffer(columnar.Type{Kind: columnar.Bytes, Nullable: true}, 0))
	return b
}

// remove lets the row at an offset die, unless it is gone.
func (p *partition) remove(offset int64) {
	after := sort.Search(len(p.batches), func(i int) bool { return p.batches[i].offsets[0] > offset })
	if after == 0 {
		return
	}
	b := p.batches[after-1]
	if i := b.firstLive(offset); i < len(b.live) && b.offsets[b.live[i]] == offset {
		b.live = slices.Delete(b.live, i, i+1)
	}
}

// trim drops the rows before an offset.
func (p *partition) trim(start int64) {
	if start <= p.from {
		return
	}
	p.from = start
	for _, b := range p.batches {
		b.live = b.live[b.firstLive(start):]
	}
	p.repack()
}

// narrow drops the rows outside a span.
func (p *partition) narrow(span Span) {
	for _, b := range p.batches {
		if !span.covers(b.span) {
			times := timesIn(b.arrays[p.timeColumn])
			b.live = slices.DeleteFunc(b.live, func(row int32) bool { return !span.has(times.at(row)) })
		}
	}
	p.repack()
}

// repack frees dead rows, and seals all batches. The rows that are left of a batch join the one before if they fit,
// so that small batches do not pile up.
func (p *partition) repack() {
	var kept []*batch
	for _, b := range p.batches {
		b.seal()
		dead := len(b.offsets) - len(b.live)
		switch {
		case len(b.live) == 0:
		case len(kept) > 0 && kept[len(kept)-1].hasRoomFor(b):
			kept[len(kept)-1].add(b.arrays, b.offsets, b.times, b.live)
		case dead*deadShare > len(b.offsets):
			packed := p.newBatch()
			packed.add(b.arrays, b.offsets, b.times, b.live)
			kept = append(kept, packed)
		default:
			kept = append(kept, b)
		}
	}
	p.batches, p.bytes = kept, 0
	for _, b := range kept {
		b.seal()
		p.bytes += b.bytes
	}
}

func (b *batch) add(columns []arrow.Array, offsets, times []int64, rows []int32) {
	for i, c := range b.columns {
		c.Gather(columns[i], rows)
	}
	b.live = slices.Grow(b.live, len(rows))
	b.offsets = slices.Grow(b.offsets, len(rows))
	b.times = slices.Grow(b.times, len(rows))
	for _, row := range rows {
		b.live = append(b.live, int32(len(b.offsets)))
		b.offsets = append(b.offsets, offsets[row])
		b.times = append(b.times, times[row])
	}
	b.arrays = nil
}

func (b *batch) isFull() bool { return len(b.offsets) >= batchRows || b.valueBytes() >= batchBytes }

func (b *batch) hasRoomFor(other *batch) bool {
	return len(b.offsets)+len(other.live) <= batchRows && b.valueBytes()+other.valueBytes() <= batchBytes
}

func (b *batch) valueBytes() (bytes int) {
	for _, c := range b.columns {
		bytes += c.Bytes()
	}
	return bytes
}

// firstLive returns the index in live of the first row from an offset.
func (b *batch) firstLive(offset int64) int {
	return sort.Search(len(b.live), func(i int) bool { return b.offsets[b.live[i]] >= offset })
}

func (b *batch) seal() {
	if b.arrays != nil {
		return
	}
	b.bytes = int64(8*cap(b.offsets) + 8*cap(b.times) + 4*cap(b.live))
	for _, c := range b.columns {
		b.arrays = append(b.arrays, c.Array())
		b.bytes += int64(c.Memory())
	}
	b.span = AllTimes
	if b.timeColumn >= 0 {
		b.span = noTimes
		times := timesIn(b.arrays[b.timeColumn])
		for _, row := range b.live {
			b.span.add(times.at(row))
		}
	}
}
