package dataflow

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/operators/columnar"
)

// trialSource holds a source's supplied rows by partition. It retains them for retried epochs.
type trialSource struct {
	node        *dsl.Node
	partitions  [][]chunk
	times       *timeAssigner // nil if the source declares no event time, or uses the time of arrival
	top         int64         // the highest event time so far, over all partitions
	partitionOf map[int64]int // the partition of each event time, if rows are spread
	start       int           // the partition of the first row
	whole       bool          // it stands for a table that is always read in full
	rising      bool          // the rows reach an operator with RisingTimes
}

// chunk is the result of one Read.
type chunk struct {
	number int             // sequence number within the Script
	rows   *columnar.Batch // nil: none
	first  int64           // offset of the first row
	// reached is the source's event time before these rows, or MinTime if unspecified.
	reached int64
}

func newTrialSource(n *dsl.Node, partitions int) *trialSource {
	s := &trialSource{node: n, partitions: make([][]chunk, partitions), top: columnar.MinTime, partitionOf: map[int64]int{}}
	if n.EventTime != nil && !n.EventTime.Arrival {
		s.times = newTimeAssigner(n)
	}
	return s
}

// add appends b to the only partition, in chunks of each rows (0: one chunk).
func (s *trialSource) add(number *int, b *columnar.Batch, each int) {
	if each == 0 {
		each = b.Rows
	}
	for from := 0; from < b.Rows; from += each {
		s.append(0, number, copyRows(b, from, min(from+each, b.Rows)), columnar.MinTime)
	}
}

// spread distributes rows over the partitions, one row per chunk.
//
// Results must not depend on the distribution, or tests would fail spuriously. So every partition
// learns the source's event time in test order, which makes the same rows late. Rows of equal
// event time share a partition, since functions such as `last` depend on their order. For tables,
// so do a row and the older rows that follow it.
func (s *trialSource) spread(number *int, b *columnar.Batch) error {
	times := slices.Repeat([]int64{columnar.MinTime}, b.Rows)
	if s.times != nil {
		all, timed, err := s.times.extractTimes(b, nil, nil, nil, func(int32, error) {})
		if err != nil {
			return err
		}
		for _, i := range timed {
			times[i] = all[i]
		}
	}
	for i, at := range times {
		if s.rising {
			at = max(at, s.top)
		}
		if s.node.RecordTimes {
			at = recordTime(*number)
		}
		if _, known := s.partitionOf[at]; !known {
			s.partitionOf[at] = (s.start + len(s.partitionOf)) % len(s.partitions)
		}
		s.append(s.partitionOf[at], number, copyRows(b, i, i+1), s.top)
		s.top = max(s.top, times[i])
	}
	s.advance(number, s.top)
	return nil
}

// advance tells every partition which event time the source has reached.
func (s *trialSource) advance(number *int, to int64) {
	s.top = max(s.top, to)
	for i := range s.partitions {
		s.append(i, number, nil, to)
	}
}

func (s *trialSource) append(partition int, number *int, rows *columnar.Batch, reached int64) {
	before := int64(0)
	if chunks := s.partitions[partition]; len(chunks) > 0 {
		last := chunks[len(chunks)-1]
		before = last.first
		if last.rows != nil {
			before += int64(last.rows.Rows)
		}
	}
	s.partitions[partition] = append(s.partitions[partition], chunk{*number, rows, before, reached})
	*number++
}

// recordTime returns the record timestamp of a chunk's first row: later than all earlier rows.
func recordTime(number int) int64 { return int64(number) * time.Second.Microseconds() }

// copyRows returns a copy of the rows [from, end).
func copyRows(b *columnar.Batch, from, end int) *columnar.Batch {
	var sel []int32
	for i := from; i < end; i++ {
		sel = append(sel, int32(i))
	}
	part := &columnar.Batch{Schema: b.Schema, Rows: len(sel)}
	if b.Back != nil {
		part.Back = b.Back[from:end]
	}
	for i, c := range b.Schema.Columns {
		col := columnar.NewBuffer(c.Type, len(sel))
		col.Gather(b.Cols[i], sel)
		part.Cols = append(part.Cols, col.Array())
	}
	return part
}

// Splits implements connectors.Source.
func (s *trialSource) Splits(context.Context) ([]connectors.Split, error) {
	var all []connectors.Split
	for i := range s.partitions {
		all = append(all, connectors.Split{ID: strconv.Itoa(i), Partition: int32(i)})
	}
	return all, nil
}

// Open implements connectors.Source.
func (s *trialSource) Open(_ context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	r := &trialReader{source: s, split: split}
	if pos != nil {
		r.at = int(binary.BigEndian.Uint64(pos))
	}
	return r, nil
}

// Close implements connectors.Source.
func (*trialSource) Close() error { return nil }

// trialReader reads a partition chunk by chunk.
type trialReader struct {
	source  *trialSource
	split   connectors.Split
	at      int                        // index of the next chunk
	records connector.ForwardedRecords // holds only the tombstones of the last chunk
}

// next returns the next chunk without consuming it, or nil.
func (r *trialReader) next() *chunk {
	if chunks := r.source.partitions[r.split.Partition]; r.at < len(chunks) {
		return &chunks[r.at]
	}
	return nil
}

// Read implements connectors.Reader.
func (r *trialReader) Read(context.Context) (*connectors.Read, error) {
	p := r.next()
	if p == nil {
		return nil, fmt.Errorf("partition %s has no more rows: %w", r.split.ID, io.ErrUnexpectedEOF)
	}
	r.at++
	read := &connectors.Read{Next: binary.BigEndian.AppendUint64(nil, uint64(r.at))}
	if p.rows != nil {
		rows := *p.rows
		rows.Pos = &columnar.Positions{Source: r.source.node.Name, Split: r.split.ID, Partition: r.split.Partition}
		for i := range rows.Rows {
			rows.Pos.Offset = append(rows.Pos.Offset, p.first+int64(i))
			if r.source.node.RecordTimes {
				read.Timestamps = append(read.Timestamps, recordTime(p.number)+int64(i))
			}
		}
		read.Batch = r.withoutTombstones(&rows)
	}
	return read, nil
}

// withoutTombstones takes the deletes of a source whose records are forwarded out of the selection, as a topic does.
func (r *trialReader) withoutTombstones(b *columnar.Batch) *columnar.Batch {
	r.records.Tombstones = nil
	if r.source.node.Forwards == nil || b.Back == nil {
		return b
	}
	var rows []int32
	for row := range b.Selected() {
		if b.Back[row] {
			r.records.Tombstones = append(r.records.Tombstones, row)
		} else {
			rows = append(rows, row)
		}
	}
	b.Back = nil
	return b.Select(rows)
}

// Records implements connector.ForwardingReader.
func (r *trialReader) Records() *connector.ForwardedRecords { return &r.records }

// Committed implements connectors.Reader.
func (*trialReader) Committed(context.Context, []byte) error { return nil }

// Close implements connectors.Reader.
func (*trialReader) Close() error { return nil }

// nextSplit returns the split with the oldest chunk, a random one with rng, or nil at the end.
func nextSplit(splits []*splitTask, rng *rand.Rand) *splitTask {
	var next *splitTask
	least, seen := 0, 0
	for _, s := range splits {
		p := s.reader.(*trialReader).next()
		if p == nil {
			continue
		}
		seen++
		if next == nil || rng == nil && p.number < least || rng != nil && rng.IntN(seen) == 0 {
			next, least = s, p.number
		}
	}
	return next
}

var _ connector.ForwardingReader = (*trialReader)(nil)
