package tablecache

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/logrange"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/log/record"
)

const (
	// rowOverhead is the size of a row's struct, and of its entries in a slice and a map.
	rowOverhead = 128
	// never is when a key's last record is replaced.
	never = math.MaxInt64
)

// errMisplaced means that a tombstone could concern a row of another partition, so that it cannot be left out.
var errMisplaced = errors.New("a record is not in the partition of its key, as after partitions were added")

// fetches has small buffers, because they are outside any query's limit. No read waits for new records.
var fetches = client.FetcherOptions{
	Isolation: client.ReadCommitted, MaxWait: pollWait, MaxBytes: 1 << 20, BufferBytes: 4 << 20, DecompressBytes: 16 << 20,
}

// memory is the bytes that all tables share.
type memory struct {
	limit int64
	used  atomic.Int64
}

// table is the copy of a topic. One goroutine changes it, while others read its snapshots.
type table struct {
	state      State // up to which it has read
	loadedAt   time.Time
	partitions []partition
	memory     *memory
	bytes      int64 // its part of memory.used
}

type partition struct {
	// rows is in the order of offsets. Snapshots share it, so it is only appended to, or replaced.
	rows []*row
	last map[string]*row // by encoded key

	bytes, replacedBytes int64 // of rows
}

// row is a record with a value.
type row struct {
	offset, timestampMs int64
	encoded             string       // key, value and headers, as in a batch
	replacedAt          atomic.Int64 // the offset of its key's next record
}

// newTable returns an empty copy, which begins at the starts of a state.
func newTable(s State, m *memory) *table {
	s.ends = s.starts
	t := &table{state: s, loadedAt: time.Now(), partitions: make([]partition, len(s.starts)), memory: m}
	for i := range t.partitions {
		t.partitions[i].last = map[string]*row{}
	}
	return t
}

// read brings the table to a later state. After an error it must be dropped.
func (t *table) read(ctx context.Context, cluster client.Cluster, to State) error {
	for tp, start := range to.starts {
		if start > t.state.starts[tp] {
			p := &t.partitions[tp.Partition]
			maps.DeleteFunc(p.last, func(_ string, r *row) bool { return r.offset < start })
			t.sweep(p, start)
		}
	}
	from := t.state.ends
	t.state = to
	var buffer []byte
	reader := logrange.Reader{Client: client.New(client.FailUnreadable(cluster), client.Options{}), Options: fetches}
	return reader.Read(ctx, from, to.ends, func(tp client.TopicPartition, r *client.Records) (err error) {
		if r.Key == nil || record.Partition(r.Key, int32(len(t.partitions))) != tp.Partition {
			return errMisplaced
		}
		buffer = appendBytes(buffer[:0], r.Key)
		keySize := len(buffer)
		if buffer, err = appendHeaders(appendBytes(buffer, r.Value), &r.Record); err != nil {
			return err
		}
		t.apply(&t.partitions[tp.Partition], &r.Record, string(buffer), keySize)
		return t.checkMemory()
	})
}

// apply replaces or deletes the row of a record's key, with which encoded begins.
func (t *table) apply(p *partition, r *record.Record, encoded string, keySize int) {
	key := encoded[:keySize]
	if old := p.last[key]; old != nil {
		old.replacedAt.Store(r.Offset)
		p.replacedBytes += old.size()
		delete(p.last, key)
	}
	if r.Value != nil {
		added := &row{offset: r.Offset, timestampMs: r.Timestamp, encoded: encoded}
		added.replacedAt.Store(never)
		p.rows = append(p.rows, added)
		p.last[key] = added
		p.bytes += added.size()
		t.count(added.size())
	}
	if p.replacedBytes > p.bytes/5 {
		t.sweep(p, 0)
	}
}

// sweep frees the rows that are replaced, or before start.
func (t *table) sweep(p *partition, start int64) {
	kept := make([]*row, 0, len(p.last)*5/4+1)
	var bytes int64
	for _, r := range p.rows {
		if r.offset >= start && r.replacedAt.Load() == never {
			kept = append(kept, r)
			bytes += r.size()
		}
	}
	t.count(bytes - p.bytes)
	*p = partition{rows: kept, last: p.last, bytes: bytes}
}

func (t *table) count(bytes int64) {
	t.bytes += bytes
	t.memory.used.Add(bytes)
}

// checkMemory allows a table only half of the memory, so that trying a huge one leaves room for the others.
func (t *table) checkMemory() error {
	switch limit := t.memory.limit; {
	case t.bytes > limit/2:
		return fmt.Errorf("it needs more than %d MiB; raise --query-memory", limit/2>>20)
	case t.memory.used.Load() > limit:
		return fmt.Errorf("the tables together need more than %d MiB; raise --query-memory", limit>>20)
	}
	return nil
}

func (t *table) snapshot() *Snapshot {
	s := &Snapshot{state: t.state, rows: map[int32][]*row{}}
	for i, p := range t.partitions {
		s.rows[int32(i)] = p.rows
	}
	return s
}

func (r *row) size() int64 { return int64(len(r.encoded)) + rowOverhead }

func appendHeaders(to []byte, r *record.Record) ([]byte, error) {
	to = binary.AppendVarint(to, int64(r.HeaderCount))
	headers := r.Headers()
	for headers.Next() {
		to = appendBytes(appendBytes(to, headers.Key), headers.Value)
	}
	return to, headers.Err()
}

func appendBytes(to, b []byte) []byte {
	if b == nil {
		return binary.AppendVarint(to, -1)
	}
	return append(binary.AppendVarint(to, int64(len(b))), b...)
}
