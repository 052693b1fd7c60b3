package held

import (
	"iter"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// resumeWithin is how long a first load can rest. It cannot tell new gaps from old ones, so like any consumer it
	// relies on the topic to keep tombstones for longer than it takes.
	resumeWithin = 5 * time.Minute
	// slideEvery is how long rows are kept at least, after the spans of all queries have passed them.
	slideEvery = 10 * time.Minute
)

// Rows are those of one sink in a span of time.
type Rows struct {
	description *outputs.Sink
	topic       *client.Topic
	plan        *connectors.SourcePlan
	partitions  []*partition

	span       Span
	index      *index // shared with the sink's other Rows; nil if it has no time, so that span is AllTimes
	timeColumn int    // -1 without an index
	asked      Span   // covers the spans of the queries since askedSince
	askedSince time.Time
	paid       int64 // the offsets of the reads that have added rows

	loaded bool      // they have reached the end of some query's range
	readAt time.Time // when they were last updated

	keys keyTable // has the offset of each key's last record
	seed uint64

	// A stream can have a key too, as closed windows do. Which of two rows with one key counts is left to the query.
	keyColumns []int
	repeats    bool
	encoder    columnar.KeyEncoder
	encoded    columnar.Keys

	// scratch
	added  []int32
	hashes []xxh3.Uint128
}

// newRows returns no rows, at the beginning of a query's range.
func newRows(sink Sink, index *index, span Span) (*Rows, error) {
	plan, err := sink.Plan()
	if err != nil {
		return nil, err
	}
	r := &Rows{description: sink.Description, topic: sink.Topic, plan: plan, seed: rand.Uint64(),
		span: span, index: index, timeColumn: -1, asked: noTimes, askedSince: time.Now()}
	if index != nil {
		r.timeColumn = plan.Schema.Index(index.column.Name)
	}
	for i := range sink.Topic.Partitions {
		tp := r.place(i)
		from := min(sink.From[tp], sink.Ends[tp])
		r.partitions = append(r.partitions, &partition{schema: plan.Schema, timeColumn: r.timeColumn, keyTimes: noTimes, from: from, next: from})
	}
	if !sink.Description.Table {
		for _, name := range sink.Description.Key {
			r.keyColumns = append(r.keyColumns, plan.Schema.Index(name))
		}
	}
	return r, nil
}

// Unique reports whether no two rows have the same key, if the sink has one.
func (r *Rows) Unique() bool { return !r.repeats }

// Record is the place and the times of a row.
type Record struct {
	Partition     client.TopicPartition
	Offset        int64
	Time, Written int64
}

// Newest yields the row with the greatest time of each block of offsets, whether it is held or not.
// It can have been replaced or deleted, or lie outside the query's offsets.
func (r *Rows) Newest() iter.Seq[Record] {
	return func(yield func(Record) bool) {
		for i, p := range r.index.partitions {
			for _, b := range p.blocks {
				if b.Times.Low <= b.Times.High && !yield(Record{r.place(i), b.NewestOffset, b.Times.High, b.NewestWritten}) {
					return
				}
			}
		}
	}
}

func (r *Rows) place(partition int) client.TopicPartition {
	return client.TopicPartition{Topic: r.topic.Name, Partition: int32(partition)}
}

// isStale reports whether no query of a sink can use r any more.
func (r *Rows) isStale(sink Sink) bool {
	return r.description != sink.Description || !logrange.SameOffsets(r.topic, sink.Topic) || !r.loaded && time.Since(r.readAt) > resumeWithin
}

// continues reports whether the records after r complete a query's range.
func (r *Rows) continues(sink Sink) bool {
	if !r.span.covers(sink.Times) {
		return false
	}
	for i, p := range r.partitions {
		tp := r.place(i)
		if p.from > sink.From[tp] || p.next < sink.Starts[tp] || p.next > sink.Ends[tp] {
			return false
		}
	}
	return true
}

// slide notes the span of a query, and drops the rows from before all recent spans. A sink that is held whole stays so.
func (r *Rows) slide(span Span) {
	r.asked = r.asked.with(span)
	if time.Since(r.askedSince) < slideEvery {
		return
	}
	if r.span != AllTimes {
		r.narrow(Span{r.asked.padded(r.index.unit()).Low, AllTimes.High, true})
	}
	r.asked, r.askedSince = span, time.Now()
}

// narrow drops the rows outside a span.
func (r *Rows) narrow(span Span) {
	if span.covers(r.span) {
		return
	}
	r.span = r.span.within(span)
	r.keys, r.repeats = keyTable{}, false
	for _, p := range r.partitions {
		p.narrow(r.span)
		for _, b := range p.batches {
			r.addKeys(b)
		}
	}
	r.paid = 0
}

// addKeys adds the keys of held rows.
func (r *Rows) addKeys(b *batch) {
	last := len(b.arrays) - 1
	if !r.description.Table {
		r.findRepeats(&columnar.Batch{Schema: r.plan.Schema, Cols: b.arrays[:last], Rows: len(b.offsets), Sel: b.live})
		return
	}
	keys := b.arrays[last].(*array.Binary)
	for _, row := range b.live {
		r.keys.put(xxh3.Hash128Seed(keys.Value(int(row)), r.seed), b.offsets[row])
	}
}

// nextRead returns the next offsets before end that can change the rows of a partition.
func (r *Rows) nextRead(index int, end int64) (from, until int64) {
	p := r.partitions[index]
	if r.span == AllTimes {
		return p.next, end
	}
	return r.index.nextRead(index, p.next, end, func(b *block) bool {
		// A gap can have been the tombstone of a held row. The fetch finds it again.
		return b.Times.overlaps(r.span) || r.description.Table && (b.Keys.overlaps(p.keyTimes) || b.Gaps && r.loaded)
	})
}

// apply adds the records of a read to a partition.
func (r *Rows) apply(index int, read *connectors.Read) error {
	if len(read.Errors) > 0 || read.Warning != "" {
		return errUnfit
	}
	b, p := read.Batch, r.partitions[index]
	r.added = r.added[:0]
	for row := range b.Selected() {
		if b.Back == nil || !b.Back[row] {
			r.added = append(r.added, row)
		}
	}
	if r.span != AllTimes {
		times := timesIn(b.Cols[r.timeColumn])
		r.added = slices.DeleteFunc(r.added, func(row int32) bool { return !r.span.has(times.at(row)) })
	}
	p.add(read, r.added)
	if r.description.Table {
		if err := r.replace(index, read); err != nil {
			return err
		}
	} else if len(r.added) > 0 {
		r.findRepeats(b.Select(r.added))
	}
	p.repack()
	return nil
}

// replace removes the rows that the records of a table replace or delete. A row that was not added acts as a tombstone.
func (r *Rows) replace(index int, read *connectors.Read) error {
	b, keys := read.Batch, read.Record[0].(*array.Binary)
	p, added := r.partitions[index], r.added
	r.hashes = r.hashes[:0]
	for row := range b.Selected() {
		key := keys.Value(int(row))
		// After partitions were added, offsets no longer tell which record of a key is the last.
		if keys.IsNull(int(row)) || len(r.partitions) > 1 && record.Partition(key, int32(len(r.partitions))) != int32(index) {
			return errUnfit
		}
		r.hashes = append(r.hashes, xxh3.Hash128Seed(key, r.seed))
	}
	r.keys.prepare(r.hashes)
	hashes := r.hashes
	for row := range b.Selected() {
		var old int64
		var found bool
		if len(added) > 0 && added[0] == row {
			old, found = r.keys.put(hashes[0], b.Pos.Offset[row])
			added = added[1:]
			if !found && r.index != nil {
				p.keyTimes.add(keyTime(keys.Value(int(row)), r.index.timeInKey))
			}
		} else {
			old, found = r.keys.remove(hashes[0])
		}
		if found {
			p.remove(old)
		}
		hashes = hashes[1:]
	}
	return nil
}

func (r *Rows) findRepeats(b *columnar.Batch) {
	if r.keyColumns == nil || r.repeats {
		return
	}
	r.encoder.EncodeValues(b, r.keyColumns, &r.encoded)
	r.hashes = r.hashes[:0]
	for row := range b.Selected() {
		r.hashes = append(r.hashes, xxh3.Hash128Seed(r.encoded.Key(row), r.seed))
	}
	r.keys.prepare(r.hashes)
	for _, hash := range r.hashes {
		if _, r.repeats = r.keys.put(hash, 0); r.repeats {
			r.keys = keyTable{}
			return
		}
	}
}

func (r *Rows) bytes() int64 {
	bytes := r.keys.bytes()
	for _, p := range r.partitions {
		bytes += p.bytes
	}
	if r.index != nil {
		bytes += r.index.bytes()
	}
	return bytes
}

// rowsIn estimates how many rows like these take some bytes.
func (r *Rows) rowsIn(bytes int64) (rows int64) {
	for _, p := range r.partitions {
		for _, b := range p.batches {
			rows += int64(len(b.live))
		}
	}
	return rows * bytes / max(r.bytes(), 1)
}

// expectedBytes estimates the size at the end of a query's range, if the rows continue to come as they have.
// In a table with other keys than times, more records need not be more rows.
func (r *Rows) expectedBytes(sink Sink) int64 {
	if r.index == nil || r.paid == 0 || r.description.Table && r.index.timeInKey < 0 {
		return r.bytes()
	}
	var left int64
	for i, p := range r.partitions {
		unknown, inSpan := r.index.count(i, p.next, sink.Ends[r.place(i)], r.span)
		left += inSpan
		if r.span.High == AllTimes.High {
			left += unknown
		}
	}
	return int64(float64(r.bytes()) * float64(r.paid+left) / float64(r.paid))
}

// offsets returns how many have been read or skipped.
func (r *Rows) offsets() (count int64) {
	for _, p := range r.partitions {
		count += p.next - p.from
	}
	return count
}
