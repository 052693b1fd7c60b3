package topic

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
)

// refetchBytes is how much a finder fetches at once. Rows often fail in groups.
const refetchBytes = 256 << 10

// refetcher fetches records again for all finders of a source. It has a client of its own, so that
// it does not wait behind the readers' long polls, and creates it only once a row has failed.
type refetcher struct {
	connect func() *client.Client

	turn    wait.Lock // held during a fetch: a Fetcher allows one cursor per partition
	fetcher *client.Fetcher
}

func (r *refetcher) fetch(ctx context.Context, tp client.TopicPartition, offset int64) (*client.Fetched, error) {
	if !r.turn.Acquire(ctx) {
		return nil, context.Cause(ctx)
	}
	defer r.turn.Release()
	if r.fetcher == nil {
		r.fetcher = r.connect().NewFetcher(client.FetcherOptions{MaxWait: time.Millisecond, PartitionMaxBytes: refetchBytes, BufferBytes: refetchBytes})
	}
	cursor := r.fetcher.Open(tp, offset)
	defer cursor.Close()
	for {
		if got, err := cursor.Next(ctx); err != nil || got.Next > offset || got.AtEnd && got.HighWatermark <= offset {
			return got, err
		}
	}
}

func (r *refetcher) close() error {
	r.turn.Acquire(context.Background())
	defer r.turn.Release()
	if r.fetcher == nil {
		return nil
	}
	return r.fetcher.Close()
}

// findingReader is a reader whose records can be fetched again.
type findingReader struct{ splitReader }

// NewFinder implements connector.FindingReader.
func (r findingReader) NewFinder() connector.Finder {
	return &finder{log: r.source.refetcher, partition: r.cursor.Partition}
}

// Recall implements connector.RecallingReader.
func (r findingReader) Recall(offset int64) (key, value []byte, ok bool) {
	f := r.fetched
	if i := slices.IndexFunc(r.spent, func(f *client.Fetched) bool { return covers(f, offset) }); i >= 0 {
		f = r.spent[i]
	}
	if !covers(f, offset) {
		return nil, nil, false
	}
	key, value, ok = r.recalled.seek(f, offset)
	if r.intake { // see keyless
		key = nil
	}
	return key, value, ok
}

// releaseSpent releases the fetches that the last Read has finished.
func (r *reader) releaseSpent() {
	for _, f := range r.spent {
		if r.recalled.in == f {
			r.recalled.release()
		}
		f.Release()
	}
	clear(r.spent)
	r.spent = r.spent[:0]
}

// covers reports whether an offset is in the range of a fetch, which may be nil.
func covers(f *client.Fetched, offset int64) bool {
	return f != nil && f.From <= offset && offset < f.Next
}

// seeker finds records in a fetch. It passes over each only once while the offsets ascend.
type seeker struct {
	in      *client.Fetched // nil unless records is at one of its records
	records client.Records
}

func (s *seeker) seek(f *client.Fetched, offset int64) (key, value []byte, ok bool) {
	more := true
	if s.in != f || s.records.Offset > offset {
		s.in = f
		s.records.Reset(f)
		more = s.records.Next()
	}
	for more && s.records.Offset < offset {
		more = s.records.Next()
	}
	if !more {
		s.release()
	}
	if !more || s.records.Offset != offset {
		return nil, nil, false // compacted
	}
	return s.records.Key, s.records.Value, true
}

func (s *seeker) release() {
	s.records.Release()
	s.in = nil
}

// finder reads single records of a partition.
type finder struct {
	log       *refetcher
	partition client.TopicPartition
	fetched   *client.Fetched // the last fetch, or nil
	seeker    seeker
}

// Find implements connector.Finder. An offset never names two records, however old it is.
func (f *finder) Find(ctx context.Context, offset int64, _ bool) (key, value []byte, ok bool) {
	if !covers(f.fetched, offset) {
		got, err := f.log.fetch(ctx, f.partition, offset)
		if err != nil {
			return nil, nil, false // retention has deleted it, or the pipeline is stopping
		}
		if f.fetched != nil {
			f.fetched.Release()
		}
		f.fetched = got
	}
	return f.seeker.seek(f.fetched, offset)
}

// Close implements connector.Finder.
func (f *finder) Close() error {
	f.seeker.release()
	return nil
}
