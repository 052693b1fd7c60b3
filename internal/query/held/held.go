// Package held keeps the rows of sinks in memory, decoded, so that a query costs a scan of them and the records since
// the last query. It plans nothing, and does nothing between its calls.
//
//	store.Begin()
//	rows, err := store.Rows(ctx, sink)
//	source := rows.Source(env, schema, from, sink.Times, &dead)
package held

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/query/outputs"
)

const (
	// retryAfter is how long a sink that could not be held is left to the log.
	retryAfter = 10 * time.Minute
	// maxSpans bounds the Rows of one sink, which can be empty.
	maxSpans = 32
	// shortRowBytes is the size of a table's row with a few numbers.
	shortRowBytes = 128
)

var (
	// ErrTooLarge means that the rows do not fit beside the others of their query.
	ErrTooLarge = errors.New("the rows need too much memory")
	// errUnfit means that only a query that reads the log treats some record rightly.
	errUnfit = errors.New("a record does not decode, or is not in the partition of its key")
)

// Sink is a sink as one query sees it.
type Sink struct {
	// Description is compared by identity. Rows that were decoded by another are loaded again.
	Description *outputs.Sink
	Topic       *client.Topic
	// The query reads from From to Ends. No query reads before Starts.
	Starts, From, Ends logrange.Offsets
	// Times has the rows that the query needs. It must be AllTimes unless the sink has a TimeColumn.
	Times Span

	// Plan returns a bounded source of all the sink's columns, which obeys a topic.Range.
	Plan func() (*connectors.SourcePlan, error)
	// Env has the query's cluster and registry.
	Env connectors.Env
}

// Store is what a process keeps from one query to the next: the rows of sinks within a limit, and what it has read of
// their pipelines. It serves one query at a time. Those can have different rights, so each asks CanRead before Rows.
//
// A consumer that followed each topic would need rights of its own, and would wake at every commit. So rows change
// only when a query asks for them:
//
//  1. They are those that the log gives for the query's range: of a table, the last record of each key, unless that is a tombstone.
//     Each Rows has those of one span of time. A sink can have several, and they share an index.
//  2. They continue only with every offset since their end that can concern their span, from the same leaders. Otherwise they may have missed a
//     tombstone or a truncation, and are loaded again.
//  3. The rows that were used longest ago go first, but never those of the present query.
type Store struct {
	// IndexDir, unless it is "", keeps the indexes of times for other processes. Only this user may be able to write there.
	IndexDir string

	limitBytes int64
	sinks      []*Rows // the last one used is last
	earlier    int     // how many of them the present query has not used
	refusals   map[string]refusal
	pipelines  map[string]*pipeline
}

// refusal remembers a load that has failed, so that not every query pays for another.
type refusal struct {
	description *outputs.Sink
	at          time.Time
	cause       error
	// The span's rows in these offsets took that many bytes, or were going to.
	span           Span
	offsets, bytes int64
	fit            int64 // about how many such rows had room
}

// NewStore returns an empty store.
func NewStore(limitBytes int64) *Store {
	return &Store{limitBytes: limitBytes, refusals: map[string]refusal{}, pipelines: map[string]*pipeline{}}
}

// Begin starts a query. The rows of earlier ones become invalid.
func (s *Store) Begin() { s.earlier = len(s.sinks) }

// Rows returns a sink's rows, with at least those of sink.Times. After an error the caller can read the log itself.
// If ctx ends, the next call continues the load.
func (s *Store) Rows(ctx context.Context, sink Sink) (*Rows, error) {
	index := s.indexOf(ctx, sink)
	if index != nil {
		defer index.save(sink.Starts)
	}
	s.removeIf(func(r *Rows) bool { return r.topic.Name == sink.Topic.Name && r.isStale(sink) })
	if r := s.take(sink); r != nil {
		err := s.update(ctx, r, sink)
		if !errors.Is(err, errGap) && !errors.Is(err, ErrTooLarge) { // the query may need only the later rows
			return r, err
		}
	}
	if err := s.refused(sink, index); err != nil {
		return nil, err
	}
	r, err := newRows(sink, index, s.spanToLoad(sink, index))
	if err != nil {
		return nil, err
	}
	return r, s.update(ctx, r, sink)
}

// Bytes returns the memory that the rows take.
func (s *Store) Bytes() int64 { return bytesOf(s.sinks) }

// RowsThatFit estimates how many rows of a topic fit, after Rows has returned ErrTooLarge for it. It returns 0 if that is unknown.
func (s *Store) RowsThatFit(topic string) int64 { return s.refusals[topic].fit }

// rowsOf returns those of a topic, in the order of their last use.
func (s *Store) rowsOf(topic string) []*Rows {
	return slices.DeleteFunc(slices.Clone(s.sinks), func(r *Rows) bool { return r.topic.Name != topic })
}

// indexOf returns the index of a sink, or nil if it has no time.
func (s *Store) indexOf(ctx context.Context, sink Sink) *index {
	var last *index
	for _, r := range s.rowsOf(sink.Topic.Name) {
		last = r.index
	}
	x, cluster := newIndex(sink, s.limitBytes), topic.Cluster(sink.Env)
	switch {
	case x == nil:
		return nil
	case last == nil || last.header() != x.header() || x.topic.ID == [16]byte{}:
	case logrange.SameOffsets(last.topic, x.topic):
		x = last
	default:
		x.adopt(ctx, cluster, last)
	}
	x.keepIn(s.IndexDir)
	if unknown, _ := countOffsets(sink, x); x != last || unknown > 8*x.blockRecords { // another process may know them
		x.load(ctx, cluster)
	}
	return x
}

// spanToLoad returns AllTimes if the sink is likely to fit beside the others, unless that would slow down its first query much.
// Later queries of other spans then cost no load.
func (s *Store) spanToLoad(sink Sink, x *index) Span {
	if sink.Times == AllTimes {
		return AllTimes
	}
	others := s.rowsOf(sink.Topic.Name)
	unknown, inSpan := countOffsets(sink, x)
	free := s.limitBytes - s.Bytes()
	fit := free / shortRowBytes
	for _, r := range others {
		fit = min(fit, cmp.Or(r.rowsIn(free), fit))
	}
	if all := sink.offsets(); all <= fit && (len(others) > 0 || unknown+inSpan >= all/2) {
		return AllTimes
	}
	return sink.Times.padded(x.unit())
}

// take removes the rows that a query can continue, and returns them or nil.
func (s *Store) take(sink Sink) *Rows {
	for _, r := range slices.Backward(s.rowsOf(sink.Topic.Name)) {
		if r.continues(sink) {
			s.removeIf(func(other *Rows) bool { return other == r })
			return r
		}
	}
	return nil
}

func (s *Store) removeIf(goes func(*Rows) bool) {
	for i, r := range slices.Backward(s.sinks) {
		if goes(r) {
			s.remove(i)
		}
	}
}

func (s *Store) remove(i int) {
	s.sinks = slices.Delete(s.sinks, i, i+1)
	if i < s.earlier {
		s.earlier--
	}
}

// update brings rows to the end of the query's range, and adds them to the store unless they are of no use.
func (s *Store) update(ctx context.Context, r *Rows, sink Sink) error {
	wasLoaded := r.loaded
	r.slide(sink.Times)
	err := r.update(ctx, sink, func() error { return s.makeRoom(r, sink) })
	switch {
	case errors.Is(err, errUnfit), errors.Is(err, ErrTooLarge) && !wasLoaded:
		s.refusals[sink.Topic.Name] = refusal{sink.Description, time.Now(), err, sink.Times, r.offsets(), r.expectedBytes(sink), r.rowsIn(s.room())}
	case errors.Is(err, errGap), errors.Is(err, ErrTooLarge):
	default:
		others := s.rowsOf(sink.Topic.Name)
		s.removeIf(func(other *Rows) bool {
			return slices.Contains(others, other) && (r.loaded && r.span.covers(other.span) || len(others) >= maxSpans && other == others[0])
		})
		s.sinks = append(s.sinks, r)
	}
	return err
}

// makeRoom drops rows until r fits: first those of r that no query has asked for, and then those of earlier queries.
func (s *Store) makeRoom(r *Rows, sink Sink) error {
	if s.Bytes()+r.bytes() <= s.limitBytes {
		return nil
	}
	if r.index != nil && (!r.loaded || r.bytes() > s.room()) {
		r.narrow(r.asked.padded(r.index.unit()))
	}
	if r.bytes() > s.room() {
		r.narrow(sink.Times)
	}
	if r.bytes() > s.room() {
		return ErrTooLarge
	}
	for s.Bytes()+r.bytes() > s.limitBytes {
		// A span that will not fit must not evict one that a dashboard shows. That is an estimate, so small loads are trusted.
		next := s.sinks[0]
		inUse := time.Since(next.readAt) < retryAfter && (next.span != AllTimes || r.span != AllTimes)
		if inUse && !r.loaded && r.bytes() > s.limitBytes/2 && r.expectedBytes(sink) > s.room() {
			return ErrTooLarge
		}
		s.remove(0)
	}
	return nil
}

// room returns the bytes that the present query can still get.
func (s *Store) room() int64 { return s.limitBytes - bytesOf(s.sinks[s.earlier:]) }

// refused returns the error with which a load would probably end again, or nil.
func (s *Store) refused(sink Sink, x *index) error {
	for topic, r := range s.refusals {
		if time.Since(r.at) > retryAfter {
			delete(s.refusals, topic)
		}
	}
	r := s.refusals[sink.Topic.Name]
	if r.description != sink.Description {
		return nil
	}
	slid := r.span // as far as a span can have moved with the clock
	if x != nil && slid.Low > AllTimes.Low {
		slid.Low += int64((time.Since(r.at) + time.Second) / x.unit())
	}
	if errors.Is(r.cause, ErrTooLarge) && (!sink.Times.covers(slid) || sink.offsets() < r.offsets || r.bytes <= s.room()) {
		return nil
	}
	return r.cause
}

// offsets returns how many the query's range has.
func (sink Sink) offsets() (count int64) {
	for tp, end := range sink.Ends {
		count += max(end-sink.From[tp], 0)
	}
	return count
}

// countOffsets is index.count for the query's range.
func countOffsets(sink Sink, x *index) (unknown, inSpan int64) {
	for i := range x.partitions {
		tp := client.TopicPartition{Topic: sink.Topic.Name, Partition: int32(i)}
		own, in := x.count(i, sink.From[tp], sink.Ends[tp], sink.Times)
		unknown, inSpan = unknown+own, inSpan+in
	}
	return unknown, inSpan
}

func bytesOf(sinks []*Rows) (bytes int64) {
	for _, r := range sinks {
		bytes += r.bytes()
	}
	return bytes
}
