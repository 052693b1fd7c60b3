package engine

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
	"github.com/millrace/millrace/operators/columnar"
)

// trialSource holds the rows that a Trial was given for one source, by partition. Like a
// topic it keeps them, so that an epoch can be read again.
type trialSource struct {
	node        *dsl.Node
	partitions  [][]chunk
	times       *eventTime    // nil: the source declares none
	top         int64         // the highest event time so far, over all partitions
	partitionOf map[int64]int // the partition of each event time, if rows are spread
	start       int           // the partition of the first
	rising      bool          // an operator counts a row as no earlier than those before it
}

// piece is what one Read brings.
type chunk struct {
	number int             // in the order in which the pieces were given to the Trial
	rows   *columnar.Batch // nil: none
	first  int64           // offset of the first row
	// reached is the event time that the source has reached before these rows; MinTime:
	// nothing is said of it.
	reached int64
}

func newTrialSource(n *dsl.Node, partitions int) *trialSource {
	s := &trialSource{node: n, partitions: make([][]chunk, partitions), top: columnar.MinTime, partitionOf: map[int64]int{}}
	if n.EventTime != nil {
		s.times = newEventTime(n)
	}
	return s
}

// add gives rows to the only partition, each pieces of so many rows; 0 is all at once.
func (s *trialSource) add(number *int, b *columnar.Batch, each int) {
	if each == 0 {
		each = b.Rows
	}
	for from := 0; from < b.Rows; from += each {
		s.append(0, number, cutRows(b, from, min(from+each, b.Rows)), columnar.MinTime)
	}
}

// spread gives rows to all partitions in turn, one by one.
//
// What a row does must not hang on its partition, or a test that expects its result would
// be wrong about nothing. So every partition knows the event time that the source has
// reached in the order of the test, and the same rows are late. And rows of one event time
// stay together, since functions such as `last` tell them apart by their order; so do, for
// tables, a row and those behind it that are older.
func (s *trialSource) spread(number *int, b *columnar.Batch) error {
	times := slices.Repeat([]int64{columnar.MinTime}, b.Rows)
	if s.times != nil {
		all, timed, err := s.times.read(b, nil, nil, nil, func(int32, error) {})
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
		s.append(s.partitionOf[at], number, cutRows(b, i, i+1), s.top)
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
		if before = last.first; last.rows != nil {
			before += int64(last.rows.Rows)
		}
	}
	s.partitions[partition] = append(s.partitions[partition], chunk{*number, rows, before, reached})
	*number++
}

// recordTime is when the first row of a piece was written, where that counts: each later
// than all rows that were given before.
func recordTime(number int) int64 { return int64(number) * time.Second.Microseconds() }

// cutRows is a copy of the rows from up to end.
func cutRows(b *columnar.Batch, from, end int) *columnar.Batch {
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

// trialReader reads a partition piece by piece.
type trialReader struct {
	source *trialSource
	split  connectors.Split
	at     int // the next piece
}

// next is the piece that Read brings; nil if there is none yet.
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
		read.Batch = &rows
	}
	return read, nil
}

// Committed implements connectors.Reader.
func (*trialReader) Committed(context.Context, []byte) error { return nil }

// Close implements connectors.Reader.
func (*trialReader) Close() error { return nil }

// nextSplit chooses the split that reads next: that of the oldest piece, or any with rng.
// Nil: all has been read.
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
