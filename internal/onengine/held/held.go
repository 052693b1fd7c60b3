// Package held keeps the rows of sinks in memory, decoded, so that a query costs a scan of them and the records since
// the last query. It plans nothing, and does nothing between its calls.
//
//	store.Begin()
//	rows, err := store.Rows(ctx, sink)
//	source := rows.Source(env, schema, from, &dead)
package held

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/logrange"
	"github.com/millrace/millrace/internal/outputs"
	"github.com/millrace/millrace/log/client"
)

// retryAfter is how long a sink that could not be held is left to the log.
const retryAfter = 10 * time.Minute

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
//  2. They continue only with every offset since their end, from the same leaders. Otherwise they may have missed a
//     tombstone or a truncation, and are loaded again.
//  3. The sink that was used longest ago goes first, but never one of the present query.
type Store struct {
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
	// These offsets took that many bytes.
	offsets, bytes int64
}

// NewStore returns an empty store.
func NewStore(limitBytes int64) *Store {
	return &Store{limitBytes: limitBytes, refusals: map[string]refusal{}, pipelines: map[string]*pipeline{}}
}

// Begin starts a query. The rows of earlier ones become invalid.
func (s *Store) Begin() { s.earlier = len(s.sinks) }

// Rows returns a sink's rows. After an error the caller can read the log itself. If ctx ends, the next call continues the load.
func (s *Store) Rows(ctx context.Context, sink Sink) (*Rows, error) {
	if r := s.take(sink.Topic.Name); r != nil && r.continues(sink) {
		err := s.update(ctx, r, sink)
		if !errors.Is(err, errGap) && !errors.Is(err, ErrTooLarge) { // the query may need only the later rows
			return r, err
		}
	}
	if err := s.refused(sink); err != nil {
		return nil, err
	}
	r, err := newRows(sink)
	if err != nil {
		return nil, err
	}
	return r, s.update(ctx, r, sink)
}

// Bytes returns the memory that the rows take.
func (s *Store) Bytes() int64 { return bytesOf(s.sinks) }

// take removes the rows of a topic, and returns them or nil.
func (s *Store) take(topic string) *Rows {
	i := slices.IndexFunc(s.sinks, func(r *Rows) bool { return r.topic.Name == topic })
	if i < 0 {
		return nil
	}
	r := s.sinks[i]
	s.remove(i)
	return r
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
	err := r.update(ctx, sink, s.makeRoom)
	switch {
	case errors.Is(err, errUnfit), errors.Is(err, ErrTooLarge) && !wasLoaded:
		s.refusals[sink.Topic.Name] = refusal{sink.Description, time.Now(), err, r.offsets(), r.bytes()}
	case errors.Is(err, errGap), errors.Is(err, ErrTooLarge):
	default:
		s.sinks = append(s.sinks, r)
	}
	return err
}

// makeRoom drops the rows of earlier queries until so many more bytes fit.
func (s *Store) makeRoom(bytes int64) error {
	if bytes > s.room() {
		return ErrTooLarge
	}
	for s.Bytes()+bytes > s.limitBytes {
		s.remove(0)
	}
	return nil
}

// room returns the bytes that the present query can still get.
func (s *Store) room() int64 { return s.limitBytes - bytesOf(s.sinks[s.earlier:]) }

// refused returns the error with which a load would probably end again, or nil.
func (s *Store) refused(sink Sink) error {
	for topic, r := range s.refusals {
		if time.Since(r.at) > retryAfter {
			delete(s.refusals, topic)
		}
	}
	var offsets int64
	for tp, end := range sink.Ends {
		offsets += max(end-sink.From[tp], 0)
	}
	r := s.refusals[sink.Topic.Name]
	if r.description != sink.Description || errors.Is(r.cause, ErrTooLarge) && (offsets < r.offsets || r.bytes <= s.room()) {
		return nil
	}
	return r.cause
}

func bytesOf(sinks []*Rows) (bytes int64) {
	for _, r := range sinks {
		bytes += r.bytes()
	}
	return bytes
}
