package held

import (
	"math/rand/v2"
	"time"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/logrange"
	"github.com/millrace/millrace/internal/outputs"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/log/record"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// keyBytes is the size of an entry of Rows.keys, in a map that is half full.
	keyBytes = 48
	// resumeWithin is how long a first load can rest. It cannot tell new gaps from old ones, so like any consumer it
	// relies on the topic to keep tombstones for longer than it takes.
	resumeWithin = 5 * time.Minute
)

// Rows are those of one sink.
type Rows struct {
	description *outputs.Sink
	topic       *client.Topic
	plan        *connectors.SourcePlan
	partitions  []*partition

	loaded bool      // they have reached the end of some query's range
	readAt time.Time // when they were last updated

	// keys has the offset of each key's last record. Hashes of 128 bits do not collide, and cost the garbage collector nothing.
	keys     map[xxh3.Uint128]int64
	seed     uint64
	mostKeys int // a map does not shrink

	// A stream can have a key too, as closed windows do. Which of two rows with one key counts is left to the query.
	keyColumns []int
	repeats    bool
	encoder    columnar.KeyEncoder
	encoded    columnar.Keys

	added []int32 // scratch
}

// newRows returns no rows, at the beginning of a query's range.
func newRows(sink Sink) (*Rows, error) {
	plan, err := sink.Plan()
	if err != nil {
		return nil, err
	}
	r := &Rows{description: sink.Description, topic: sink.Topic, plan: plan, keys: map[xxh3.Uint128]int64{}, seed: rand.Uint64()}
	for i := range sink.Topic.Partitions {
		tp := r.place(i)
		from := min(sink.From[tp], sink.Ends[tp])
		r.partitions = append(r.partitions, &partition{schema: plan.Schema, from: from, next: from})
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

func (r *Rows) place(partition int) client.TopicPartition {
	return client.TopicPartition{Topic: r.topic.Name, Partition: int32(partition)}
}

// continues reports whether the records after r complete a query's range.
func (r *Rows) continues(sink Sink) bool {
	if r.description != sink.Description || !logrange.SameOffsets(r.topic, sink.Topic) || !r.loaded && time.Since(r.readAt) > resumeWithin {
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
	p.add(read, r.added)
	if r.description.Table {
		if err := r.replace(index, read); err != nil {
			return err
		}
	} else if r.keyColumns != nil && !r.repeats {
		r.findRepeats(b)
	}
	r.mostKeys = max(r.mostKeys, len(r.keys))
	p.repack()
	return nil
}

// replace removes the rows that the records of a table replace or delete.
func (r *Rows) replace(index int, read *connectors.Read) error {
	b, keys := read.Batch, read.Record[0].(*array.Binary)
	for row := range b.Selected() {
		key := keys.Value(int(row))
		// After partitions were added, offsets no longer tell which record of a key is the last.
		if keys.IsNull(int(row)) || record.Partition(key, int32(len(r.partitions))) != int32(index) {
			return errUnfit
		}
		hash := xxh3.Hash128Seed(key, r.seed)
		if old, found := r.keys[hash]; found {
			r.partitions[index].remove(old)
		}
		if b.Back != nil && b.Back[row] {
			delete(r.keys, hash)
		} else {
			r.keys[hash] = b.Pos.Offset[row]
		}
	}
	return nil
}

func (r *Rows) findRepeats(b *columnar.Batch) {
	if b.Len() == 0 {
		return
	}
	r.encoder.EncodeValues(b, r.keyColumns, &r.encoded)
	before := len(r.keys)
	for row := range b.Selected() {
		r.keys[xxh3.Hash128Seed(r.encoded.Key(row), r.seed)] = b.Pos.Offset[row]
	}
	if len(r.keys) < before+b.Len() {
		r.repeats = true
		r.keys, r.mostKeys = nil, 0
	}
}

func (r *Rows) bytes() int64 {
	bytes := int64(r.mostKeys) * keyBytes
	for _, p := range r.partitions {
		bytes += p.bytes
	}
	return bytes
}

// offsets returns how many have been read.
func (r *Rows) offsets() (count int64) {
	for _, p := range r.partitions {
		count += p.next - p.from
	}
	return count
}
