package search

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
)

const (
	// A search returns what it has after maxBytes of records or after maxDuration.
	maxBytes    = 64 << 20
	maxDuration = 3 * time.Second
	// stallTimeout is how long the leaders may send nothing before they count as gone.
	stallTimeout = 5 * time.Second
	// framingBytes is about what an empty record takes in a batch.
	framingBytes = 8
	// chunkRecords is how many records are turned into columns at once for a filter.
	chunkRecords = 16
	// checkRecords is how many records a search by key decodes between looks at its limits.
	checkRecords = 256
	// headerBytes is about the memory that even an empty header takes in a match.
	headerBytes = 128
)

var errStalled = errors.New("the leader does not answer, or cannot read its disk or tier")

// scan reads lanes in rounds, one window each, until no lane can improve the page.
type scan struct {
	Query
	hexKey   []byte // what Key spells in hex, or nil
	backward bool
	lanes    []*lane

	began          time.Time
	filtering      time.Duration
	records, bytes int
	advanced       bool // a window is complete, so the next page will not repeat this one
	limited        bool
	filterError    string

	reader record.Reader
	chunk  []entry
}

func newFetcher(cl *client.Client, level client.Isolation) *client.Fetcher {
	// A search reads only what exists, so a long poll would just delay its next window.
	return cl.NewFetcher(client.FetcherOptions{Isolation: level, MaxWait: 10 * time.Millisecond, MaxBytes: windowBytes, BufferBytes: windowBytes})
}

func (s *scan) run(ctx context.Context, cl *client.Client) error {
	fetcher := newFetcher(cl, s.Isolation)
	defer fetcher.Close()
	defer s.reader.Release()
	s.began = time.Now()
	for due := s.due(); len(due) > 0 && !s.limited; due = s.due() {
		if err := s.round(ctx, fetcher, due); err != nil {
			return err
		}
	}
	return nil
}

// due returns the lanes whose unread records may belong on the page.
func (s *scan) due() (lanes []*lane) {
	page, _ := s.merge()
	for _, l := range s.lanes {
		if l.err != nil || l.unread.size() == 0 || len(l.matches) == s.Limit {
			continue
		}
		if len(page) < s.Limit || l.reachedMs == nil || s.before(*l.reachedMs, page[len(page)-1].TimestampMs) {
			lanes = append(lanes, l)
		}
	}
	return lanes
}

// before reports whether time a comes first in the order of the search.
func (s *scan) before(a, b int64) bool { return a != b && (a > b) == s.backward }

// merge returns the page so far, and how many of each lane's matches are on it.
func (s *scan) merge() (page []Record, taken []int) {
	page, taken = []Record{}, make([]int, len(s.lanes))
	for len(page) < s.Limit {
		var best *Record
		var from int
		for i, l := range s.lanes {
			if taken[i] < len(l.matches) && (best == nil || s.before(l.matches[taken[i]].TimestampMs, best.TimestampMs)) {
				best, from = &l.matches[taken[i]], i
			}
		}
		if best == nil {
			break
		}
		page = append(page, *best)
		taken[from]++
	}
	return page, taken
}

// round reads one window of each lane, in the order in which the leaders answer.
func (s *scan) round(ctx context.Context, fetcher *client.Fetcher, lanes []*lane) error {
	reading := map[*client.Cursor]*lane{}
	for _, l := range lanes {
		reading[fetcher.Open(l.TopicPartition, l.open())] = l
	}
	for len(reading) > 0 {
		if s.atLimit() {
			return nil
		}
		c, got, err := nextRange(ctx, fetcher)
		if ctx.Err() != nil {
			return s.interrupted(ctx)
		}
		if errors.Is(err, client.ErrNotAuthorized) {
			return err
		}
		if c == nil {
			for c, l := range reading {
				l.err = err
				c.Close()
			}
			return nil
		}
		l := reading[c]
		l.err = err
		if err != nil || s.advance(ctx, l, c, got) {
			c.Close()
			delete(reading, c)
		}
	}
	return s.interrupted(ctx)
}

// interrupted returns why the search has not finished before ctx did, or nil while ctx is live.
func (s *scan) interrupted(ctx context.Context) error {
	if ctx.Err() != nil && s.filtering > maxDuration {
		return ErrSlowFilter
	}
	return context.Cause(ctx)
}

// atLimit reports whether the search must stop.
func (s *scan) atLimit() bool {
	s.limited = s.outOfTime() || s.advanced && (s.records >= s.MaxScanned || s.bytes >= maxBytes)
	return s.limited
}

// outOfTime is like atLimit for the time alone.
func (s *scan) outOfTime() bool {
	s.limited = s.limited || s.advanced && time.Since(s.began) >= maxDuration
	return s.limited
}

// nextRange is like Fetcher.Next, but skips empty responses and fails with errStalled.
func nextRange(ctx context.Context, fetcher *client.Fetcher) (*client.Cursor, *client.Fetched, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, stallTimeout, errStalled)
	defer cancel()
	for {
		if c, got, err := fetcher.Next(ctx); err != nil || got.Next > got.From {
			return c, got, err
		}
	}
}

// advance reads a range into a lane's window, and reports whether the lane's round is over.
func (s *scan) advance(ctx context.Context, l *lane, c *client.Cursor, got *client.Fetched) bool {
	for _, batch := range got.Batches {
		if l.err = s.readBatch(ctx, l, batch, got.From); l.err != nil || s.limited {
			return true
		}
		next := s.reader.Header().LastOffset() + 1
		if next < l.window.to && l.window.bytes > windowBytes {
			if next = l.narrow(next); next < l.window.to {
				c.SeekTo(next)
				return false
			}
		}
		if next >= l.window.to {
			break
		}
	}
	if got.Next < l.window.to {
		return false
	}
	l.complete()
	s.advanced = true
	return true
}

// readBatch stops early at a limit or when ctx ends. One fetch can hold millions of records, in
// batches of any size.
func (s *scan) readBatch(ctx context.Context, l *lane, batch []byte, from int64) error {
	if s.atLimit() || ctx.Err() != nil {
		return ctx.Err()
	}
	if err := s.reader.Reset(batch); err != nil {
		return err
	}
	for r := (record.Record{}); s.reader.Next(&r) && r.Offset < l.window.to; {
		if r.Offset < from {
			continue
		}
		e := s.Decoder.decode(ctx, r)
		size := sizeOf(&r) + e.key.grown() + e.value.grown()
		l.window.count(r.Timestamp, size)
		s.records, s.bytes = s.records+1, s.bytes+size
		if s.Key == nil || r.Key != nil && e.hasKey(s.Key, s.hexKey) {
			s.chunk = append(s.chunk, e)
		}
		if len(s.chunk) == chunkRecords || s.Key != nil && s.records%checkRecords == 0 {
			s.flush(ctx, l)
			if s.atLimit() || ctx.Err() != nil {
				return ctx.Err()
			}
		}
	}
	s.flush(ctx, l)
	return cmp.Or(ctx.Err(), s.reader.Err())
}

// flush passes the records of the chunk that the filter accepts to the lane. It stops at a limit or
// when ctx ends; the window then stays incomplete.
func (s *scan) flush(ctx context.Context, l *lane) {
	records := s.chunk
	s.chunk = s.chunk[:0]
	if s.Filter != nil && len(records) > 0 {
		s.Filter.load(l.Partition, records)
	}
	began := time.Now()
	for i := range records {
		if s.Filter != nil && i > 0 && (ctx.Err() != nil || s.outOfTime()) {
			break
		}
		if r := &records[i]; r.Offset < l.window.to && s.accepts(l, i, r.Offset) {
			shown := r.show(l.Partition, previewBytes)
			if s.Isolation == client.ReadUncommitted {
				shown = shown.from(*s.reader.Header())
			}
			l.keep(shown)
		}
	}
	if s.Filter != nil {
		s.filtering += time.Since(began)
	}
}

// accepts applies the filter, if any, to a record of the chunk, and keeps its first error.
func (s *scan) accepts(l *lane, i int, offset int64) bool {
	if s.Filter == nil {
		return true
	}
	ok, err := s.Filter.matches(i)
	if err != nil && s.filterError == "" {
		s.filterError = fmt.Sprintf("partition %d, offset %d: %v", l.Partition, offset, err)
	}
	return ok
}

func sizeOf(r *record.Record) int {
	size := framingBytes + len(r.Key) + len(r.Value)
	for h := r.Headers(); h.Next(); {
		size += headerBytes + len(h.Key) + len(h.Value)
	}
	return size
}
