package exchange

import (
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// pooledBatch holds a copy of the rows of one exchange message. The sender fills it, and the
// receiving task returns it to its pool.
type pooledBatch struct {
	schema  *columnar.Schema
	cols    []*columnar.Buffer // nil where the column is not copied
	batch   columnar.Batch
	message Rows // refers to batch
	keys    columnar.Keys
	times   []int64
	before  []int64
	back    []bool
	pos     columnar.Positions
	traces  columnar.Traces
}

func newPooledBatch(schema *columnar.Schema, carry []bool) *pooledBatch {
	c := &pooledBatch{schema: schema, cols: make([]*columnar.Buffer, len(schema.Columns))}
	for i, col := range schema.Columns {
		if carry[i] {
			c.cols[i] = columnar.NewBuffer(col.Type, 0)
		}
	}
	c.batch.Schema = schema
	c.batch.Cols = make([]arrow.Array, len(schema.Columns))
	c.message.Batch = &c.batch
	return c
}

// fill copies rows of b, with their event times, traces and, if wanted, keys and positions.
func (c *pooledBatch) fill(b *columnar.Batch, keys *columnar.Keys, rows []int32, positions bool) {
	for i, col := range c.cols {
		if col != nil {
			col.Reset(c.schema.Columns[i].Type)
			col.Gather(b.Cols[i], rows)
			c.batch.Cols[i] = col.Array()
		}
	}
	c.batch.Rows = len(rows)
	c.batch.Sel = nil
	c.batch.Before = nil
	c.batch.EventTime = nil
	if b.EventTime != nil {
		c.times = gather(c.times, b.EventTime, rows)
		c.batch.EventTime = c.times
	}
	c.batch.Back = nil
	if b.Back != nil {
		c.back = gather(c.back, b.Back, rows)
		c.batch.Back = c.back
	}
	c.batch.Unchanged = b.Unchanged.Gather(c.batch.Unchanged, rows)
	if keys != nil {
		c.keys.Gather(keys, rows)
		c.batch.Keys = &c.keys
	}
	c.batch.Traces = c.traces.Gather(b.Traces, rows)
	c.batch.Pos = nil
	if positions {
		c.batch.Pos = c.pos.Gather(b.Pos, rows)
	}
	c.message.bytes = c.bytes()
}

// fillBefore adds the watermarks that preceded the rows, for a later operator to decide lateness.
func (c *pooledBatch) fillBefore(b *columnar.Batch, rows []int32) {
	c.before = gather(c.before, b.Before, rows)
	c.batch.Before, c.message.bytes = c.before, c.bytes()
}

// bytes returns the capacity of the batch's buffers, which can exceed their contents.
func (c *pooledBatch) bytes() int {
	n := cap(c.back) + 8*(cap(c.times)+cap(c.before)+cap(c.pos.Offset)+cap(c.pos.From)+cap(c.keys.Hash)) + 4*(cap(c.keys.Off)+cap(c.keys.Partition)) + cap(c.keys.Data)
	for _, col := range c.cols {
		if col != nil {
			n += col.Memory()
		}
	}
	return n + c.traces.Memory()
}

// gather fills dst, whose memory is reused, with the given elements of src.
func gather[T any](dst, src []T, rows []int32) []T {
	dst = slices.Grow(dst[:0], len(rows))[:len(rows)]
	for j, i := range rows {
		dst[j] = src[i]
	}
	return dst
}

// batchPool recycles batches among all senders and tasks of one input. It is LIFO, for cache
// locality. A sync.Pool would be emptied by every garbage collection, just when load is high.
type batchPool struct {
	create func() *pooledBatch
	limit  int // put drops a batch once bytes has reached this

	mu    sync.Mutex
	idle  []*pooledBatch // guarded by mu
	bytes int            // total size of idle; guarded by mu
}

// poolBytes is the highest limit of a pool, in bytes.
const poolBytes = 16 << 20

func (s *batchPool) get() *pooledBatch {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.idle); n > 0 {
		c := s.idle[n-1]
		s.idle[n-1] = nil
		s.idle = s.idle[:n-1]
		s.bytes -= c.message.bytes
		return c
	}
	c := s.create()
	c.message.free = func() { s.put(c) }
	return c
}

func (s *batchPool) put(c *pooledBatch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bytes < s.limit {
		s.idle = append(s.idle, c)
		s.bytes += c.message.bytes
	}
}
