package held

import (
	"fmt"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// A block has at most maxBlockRecords, which take about 10 ms to decode, and a record for each bytesPerBlockRecord of
	// the store's limit. Old blocks get larger once a topic has more than maxBlocks, or a partition more than minBlocks.
	maxBlockRecords     = 8192
	bytesPerBlockRecord = 8 << 10
	maxBlocks           = 16384
	minBlocks           = 64
	// blockBytes is the size of a block in memory.
	blockBytes = 96
)

// index knows the times in blocks of a topic's offsets, so that a load reads only the blocks that concern its span.
// It learns them from whatever is decoded. The timestamps of records could not replace it: they say when a row was written.
//
//  1. The blocks of a partition are in order and do not overlap. Offsets between them are unknown, and must be read.
//  2. A block covers the times and keys of all committed records in its offsets. Compaction can only make it too wide.
//  3. All those records were decoded, and are in the partition of their key.
//  4. The blocks describe the log of the leaders in topic; see adopt.
type index struct {
	topic        *client.Topic
	fingerprint  uint64 // of what decides the time of a record
	partitions   []indexPartition
	blockRecords int64

	column    columnar.Column
	timeInKey int

	path    string // of its file; "" if it has none
	unsaved int64  // offsets that it has learned since savedAt
	savedAt time.Time
}

type indexPartition struct {
	epoch  int32 // the greatest leader epoch of the batches that were fetched
	blocks []block
}

// block describes the offsets [From, Until). Its fields are also its layout in a file.
type block struct {
	From, Until int64
	Records     int64
	Times       Span // of the rows
	Keys        Span // of a table's records, tombstones too; see keyTime
	// These belong to the last row whose time is Times.High.
	NewestOffset, NewestWritten int64
	// Gaps is set if compaction may have removed records before they were seen.
	Gaps bool
}

// newIndex returns an empty index, or nil if the sink has no time.
func newIndex(sink Sink, limitBytes int64) *index {
	d := sink.Description
	column, found := TimeColumn(d)
	if !found {
		return nil
	}
	return &index{
		topic:        sink.Topic,
		fingerprint:  xxh3.Hash(fmt.Appendf(nil, "%q %q %q %q %v %q", d.Time, column.Type, d.Format, d.Options, d.Table, d.Key)),
		partitions:   make([]indexPartition, len(sink.Topic.Partitions)),
		blockRecords: min(max(limitBytes/bytesPerBlockRecord, 1), maxBlockRecords),
		column:       column,
		timeInKey:    timeInKey(d),
		savedAt:      time.Now(),
	}
}

// unit returns that of the times.
func (x *index) unit() time.Duration {
	if x.column.Type.Kind == columnar.Date {
		return time.Millisecond
	}
	return time.Microsecond
}

// learn adds the records of a read, which are all that the offsets of empty have. empty is a block without records.
func (x *index) learn(partition int, read *connectors.Read, times timeValues, empty block) {
	batch, keys := read.Batch, read.Record[0].(*array.Binary)
	b := empty
	for row := range batch.Selected() {
		offset := batch.Pos.Offset[row]
		if b.Records >= x.blockRecords && offset > batch.Pos.Offset[row-1] { // a record can have several rows
			b.Until, empty.From = offset, offset
			x.unsaved += x.add(partition, b)
			b = empty
		}
		b.Records++
		b.Keys.add(keyTime(keys.Value(int(row)), x.timeInKey))
		if batch.Back != nil && batch.Back[row] {
			continue
		}
		t, valid := times.at(row)
		if valid && t >= b.Times.High {
			b.NewestOffset, b.NewestWritten = offset, read.Timestamps[row]
		}
		b.Times.add(t, valid)
	}
	x.unsaved += x.add(partition, b)
}

// add inserts the parts of a block that are unknown, and returns how many offsets those have.
func (x *index) add(partition int, b block) (learned int64) {
	p := &x.partitions[partition]
	for b.From < b.Until {
		i, part := p.find(b.From), b
		switch {
		case i == len(p.blocks):
		case p.blocks[i].From <= b.From:
			b.From = p.blocks[i].Until
			continue
		default:
			part.Until = min(b.Until, p.blocks[i].From)
		}
		if i > 0 && p.blocks[i-1].canTake(part, x.blockRecords) {
			p.blocks[i-1].take(part)
		} else {
			p.blocks = slices.Insert(p.blocks, i, part)
		}
		learned += part.Until - part.From
		b.From = part.Until
	}
	if len(p.blocks) > max(maxBlocks/len(x.partitions), minBlocks) {
		p.thin()
	}
	return learned
}

// nextRead returns the first run of offsets in [next, end) that must be read: unknown ones, and blocks that are needed.
// Without one, both results are end.
func (x *index) nextRead(partition int, next, end int64, needs func(*block) bool) (from, until int64) {
	p := &x.partitions[partition]
	i := p.find(next)
	for ; i < len(p.blocks) && p.blocks[i].From <= next && !needs(&p.blocks[i]); i++ {
		next = p.blocks[i].Until
	}
	for i < len(p.blocks) && p.blocks[i].From < end && needs(&p.blocks[i]) {
		i++
	}
	if i == len(p.blocks) {
		return min(next, end), end
	}
	return min(next, end), min(p.blocks[i].From, end)
}

// count returns how many of the offsets [from, end) are unknown, and how many lie in blocks with times in a span.
func (x *index) count(partition int, from, end int64, span Span) (unknown, inSpan int64) {
	p := &x.partitions[partition]
	unknown = max(end-from, 0)
	for _, b := range p.blocks[p.find(from):] {
		offsets := max(min(b.Until, end)-max(b.From, from), 0)
		unknown -= offsets
		if b.Times.overlaps(span) {
			inSpan += offsets
		}
	}
	return unknown, inSpan
}

// trim drops the blocks that end before an offset.
func (x *index) trim(partition int, start int64) {
	p := &x.partitions[partition]
	p.blocks = slices.Delete(p.blocks, 0, p.find(start))
}

func (x *index) bytes() (bytes int64) {
	for _, p := range x.partitions {
		bytes += int64(len(p.blocks)) * blockBytes
	}
	return bytes
}

// find returns the place of the first block that ends after an offset.
func (p *indexPartition) find(offset int64) int {
	return sort.Search(len(p.blocks), func(i int) bool { return p.blocks[i].Until > offset })
}

// thin removes a quarter of the blocks. It joins the smallest neighbours, except among the newest quarter.
// If too few touch each other, it forgets the oldest.
func (p *indexPartition) thin() {
	quarter := len(p.blocks) / 4
	old, most := p.blocks[:len(p.blocks)-quarter], len(p.blocks)-quarter
	var records int64
	for _, b := range old {
		records += b.Records
	}
	kept := old[:1]
	for _, b := range old[1:] {
		if last := &kept[len(kept)-1]; last.canTake(b, 3*(records/int64(len(old))+1)) {
			last.take(b)
		} else {
			kept = append(kept, b)
		}
	}
	kept = append(kept, p.blocks[len(old):]...)
	p.blocks = slices.Delete(kept, 0, max(len(kept)-most, 0))
}

func (b *block) canTake(next block, mostRecords int64) bool {
	return b.Until == next.From && b.Records+next.Records <= mostRecords
}

// take extends b by the block that follows it.
func (b *block) take(next block) {
	if next.Times.High >= b.Times.High && next.Times.High > math.MinInt64 {
		b.NewestOffset, b.NewestWritten = next.NewestOffset, next.NewestWritten
	}
	b.Until, b.Records = next.Until, b.Records+next.Records
	b.Times, b.Keys = b.Times.with(next.Times), b.Keys.with(next.Keys)
	b.Gaps = b.Gaps || next.Gaps
}
