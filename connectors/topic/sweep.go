package topic

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators/columnar"
)

// sweepMark is the key of the mark that a partition has while its reader owes a sweep.
const sweepMark = "sweep"

// tableSource is the source of a table whose rows a tombstone can delete.
type tableSource struct {
	*source
	key    []string
	config *topicConfig
	owes   sync.Map // by the ID of a split: whether it has the sweepMark
}

// ResumeMarks implements connector.Marker.
func (s *tableSource) ResumeMarks(split string, marks map[string][]byte) {
	s.owes.Store(split, marks[sweepMark] != nil)
}

// Open implements connectors.Source.
func (s *tableSource) Open(ctx context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	opened, err := s.source.Open(ctx, split, pos)
	if err != nil {
		return nil, err
	}
	owes, _ := s.owes.Load(split.ID)
	r := &tableReader{findingReader: opened.(findingReader), table: s, opened: time.Now(), isFirst: len(pos) == 0, marked: owes == true}
	r.owes, r.inspect = r.marked, r.inspectFetch
	return r, nil
}

// tableReader asks for a reread.Sweep if it may have missed a tombstone. The evidence is a hole in the offsets that it
// fetches, which needs neither a clock nor the topic's settings. A reader that is ahead of compaction sees no hole.
//
//  1. It sweeps before it passes the first hole, so that no later row of a joined stream meets a deleted row.
//  2. Compaction can continue meanwhile. For any further hole up to the partition's end at that time, the reader owes one
//     more sweep just before that end. So it always advances. The debt is committed with the position, as a mark.
//  3. While a sweep is due or owed, the reader does not count as having caught up.
//  4. A first read can only miss a tombstone that compaction has first seen since the read began. So its holes are
//     harmless until delete.retention.ms has passed.
type tableReader struct {
	findingReader
	table   *tableSource
	opened  time.Time
	isFirst bool // the table had no row from the partition's present records when the reader was opened

	due     bool  // by rule 1
	owes    bool  // by rule 2
	owedAt  int64 // the end in rule 2
	marked  bool  // the partition has the sweepMark, as of the last result
	checked connectors.Read
}

// Read implements connectors.Reader.
func (r *tableReader) Read(ctx context.Context) (*connectors.Read, error) {
	if r.due || r.owes && r.next >= min(r.owedAt, r.until) {
		return r.sweep(), nil
	}
	rd, err := r.reader.Read(ctx)
	if err != nil || !r.due && !r.owes {
		return rd, err
	}
	return r.behind(rd), nil
}

// inspectFetch is the reader.inspect of a table.
func (r *tableReader) inspectFetch(f *client.Fetched) (endsBatch bool) {
	if !r.begun && f.From <= f.LogStart {
		r.isFirst = true
	}
	switch {
	case !f.HasHoles || r.isFirst && r.isRecent():
	case r.owes || f.From < r.owedAt:
		r.owes = true
	default:
		r.due, r.owedAt = true, f.LastStable
	}
	if r.owes && f.Next >= r.owedAt { // a lookup takes a position at the end for a complete table
		r.due = true
	}
	return r.due
}

// isRecent reports whether the reader was opened less than half of delete.retention.ms ago. It asks the wall clock too,
// since the monotonic clock stands still while a machine sleeps.
func (r *tableReader) isRecent() bool {
	retention := r.table.config.tombstoneRetention(r.cursor.Partition.Topic, time.Now())
	return max(time.Since(r.opened), time.Since(r.opened.Round(0))) < retention/2
}

// sweep returns a result without rows that asks for a sweep. The engine reads on only once that is complete.
func (r *tableReader) sweep() *connectors.Read {
	if logger := r.table.env.Logger; logger != nil {
		logger.Info("compaction has overtaken the table's reader; reading the partition's keys again, to find deleted rows", "partition", r.pos.Split, "offset", r.next)
	}
	r.due, r.owes = false, false
	r.reset()
	rd := r.behind(r.result())
	rd.Truncated, rd.TruncatedAt = true, time.Time{}.UnixMicro() // as early as the split's watermark allows
	rd.Reread = &reread.Step{Before: r.next, Sweep: &reread.Sweep{ID: rand.Uint64(), Split: r.pos.Split, Partition: r.pos.Partition, Key: r.table.key}}
	return rd
}

// behind returns a copy of a result that obeys rule 3, and sets or deletes the mark.
func (r *tableReader) behind(rd *connectors.Read) *connectors.Read {
	r.checked = *rd
	rd = &r.checked
	rd.AtEnd, rd.Loaded = false, false
	rd.AsOf = columnar.MinTime
	if r.marked != r.owes {
		r.marked, rd.Marks = r.owes, []connectors.Mark{{Key: sweepMark}}
		if r.owes {
			rd.Marks[0].Value = []byte{1}
		}
	}
	return rd
}

// Scan implements connector.SweptSource.
func (s *tableSource) Scan(ctx context.Context, split connectors.Split) (_ connectors.Reader, start int64, _ error) {
	tp := s.partitionOf(split)
	starts, err := s.client.ListOffsets(ctx, client.Earliest, tp)
	if err != nil {
		return nil, 0, fmt.Errorf("find the start of %s: %w", tp, err)
	}
	r, err := s.read(ctx, split, starts[tp], math.MaxInt64)
	if err != nil {
		return nil, 0, err
	}
	r.inspect = func(f *client.Fetched) bool {
		if !r.begun || f.HasHoles { // the records that have replaced the missing ones can lie beyond the earlier end
			r.until = f.LastStable
		}
		return false
	}
	return scanReader{r.reader}, starts[tp], nil
}

// scanReader reads a partition for a sweep.
type scanReader struct{ *reader }

// Read implements connectors.Reader.
func (r scanReader) Read(ctx context.Context) (*connectors.Read, error) {
	rd, err := r.reader.Read(ctx)
	if errors.Is(err, connectors.ErrOutOfRange) {
		return nil, fmt.Errorf("%w: retention has removed the start of %s while its keys were read", connectors.ErrTransient, r.pos.Split)
	}
	return rd, err
}
