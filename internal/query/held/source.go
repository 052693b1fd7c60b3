package held

import (
	"context"
	"encoding/binary"
	"io"
	"slices"
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/operators/columnar"
)

// The parts of records that are held, by their names in a topic source.
const (
	keyPart       = "key_bytes"
	timePart      = "time"
	partitionPart = "partition"
	offsetPart    = "offset"
)

// HasPart reports whether the rows have a part of their records.
func HasPart(name string) bool {
	return slices.Contains([]string{keyPart, timePart, partitionPart, offsetPart}, name)
}

// source hands out the batches without copying them. It has one split, since nothing is gained by reading several
// at once, and it is its own reader.
type source struct {
	rows    *Rows
	from    logrange.Offsets
	span    Span
	schema  *columnar.Schema
	columns []int // for each of schema, that of the rows
	parts   []string
	dead    *atomic.Int64

	partition, next int // the next batch
	numbers         *columnar.Constant
	reads           uint64
	read            connectors.Read
	batch           columnar.Batch
	positions       columnar.Positions
}

// Source returns a source of the rows from some offsets, partition by partition. It can leave out rows outside a span. schema has the sink's columns.
// It adds the rows that its batches do not select to dead.
func (r *Rows) Source(env connectors.Env, schema *columnar.Schema, from logrange.Offsets, span Span, dead *atomic.Int64) connectors.Source {
	s := &source{rows: r, dead: dead, from: from, span: span, schema: schema, parts: env.Record()}
	s.positions.Source = env.Node
	for _, c := range schema.Columns {
		s.columns = append(s.columns, r.plan.Schema.Index(c.Name))
	}
	return s
}

// Splits implements connectors.Source.
func (s *source) Splits(context.Context) ([]connectors.Split, error) {
	return []connectors.Split{{ID: s.rows.topic.Name}}, nil
}

// Open implements connectors.Source.
func (s *source) Open(context.Context, connectors.Split, []byte) (connectors.Reader, error) {
	return s, nil
}

// Read implements connectors.Reader.
func (s *source) Read(context.Context) (*connectors.Read, error) {
	for s.partition < len(s.rows.partitions) {
		batches := s.rows.partitions[s.partition].batches
		if s.next == len(batches) {
			s.partition, s.next = s.partition+1, 0
			continue
		}
		tp, b := s.rows.place(s.partition), batches[s.next]
		if s.next == 0 {
			s.positions.Split, s.positions.Partition = tp.String(), tp.Partition
			s.numbers = columnar.NewConstant(columnar.Type{Kind: columnar.Int64}, func(c *columnar.Buffer) { c.AppendInt64(int64(tp.Partition)) })
		}
		s.next++
		if s.next > 1 && !b.span.overlaps(s.span) { // with its first batch, the query sees all of a small sink
			continue
		}
		if live := b.live[b.firstLive(s.from[tp]):]; len(live) > 0 {
			return s.result(b, live), nil
		}
	}
	return nil, io.EOF
}

func (s *source) result(b *batch, live []int32) *connectors.Read {
	s.positions.Offset = b.offsets
	s.batch = columnar.Batch{Schema: s.schema, Cols: s.batch.Cols[:0], Rows: len(b.offsets), Pos: &s.positions}
	if len(live) < len(b.offsets) {
		s.batch.Sel = live
		s.dead.Add(int64(len(b.offsets) - len(live)))
	}
	for _, i := range s.columns {
		s.batch.Cols = append(s.batch.Cols, b.arrays[i])
	}
	s.reads++
	s.read = connectors.Read{Batch: &s.batch, Timestamps: b.times, Record: s.read.Record[:0], Next: binary.BigEndian.AppendUint64(s.read.Next[:0], s.reads)}
	for _, name := range s.parts {
		s.read.Record = append(s.read.Record, s.part(b, name))
	}
	return &s.read
}

func (s *source) part(b *batch, name string) arrow.Array {
	switch name {
	case timePart:
		return columnar.Integers(columnar.Type{Kind: columnar.Timestamp}, b.times)
	case partitionPart:
		return s.numbers.Array(len(b.offsets))
	case offsetPart:
		return columnar.Integers(columnar.Type{Kind: columnar.Int64}, b.offsets)
	}
	return b.arrays[len(b.arrays)-1]
}

// Committed implements connectors.Reader.
func (*source) Committed(context.Context, []byte) error { return nil }

// Close implements connectors.Source and connectors.Reader.
func (*source) Close() error { return nil }
