package topic

import (
	"context"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/client"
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

// NewFinder implements connectors.FindingReader.
func (r findingReader) NewFinder() connectors.Finder {
	return &finder{log: r.source.refetcher, partition: r.cursor.Partition}
}

// finder reads single records of a partition.
type finder struct {
	log       *refetcher
	partition client.TopicPartition
	fetched   *client.Fetched // the last fetch, or nil
	records   client.Records
	at        bool // records is at a record of fetched
}

// Find implements connectors.Finder. An offset never names two records, however old it is.
func (f *finder) Find(ctx context.Context, offset int64, _ bool) (key, value []byte, ok bool) {
	if f.fetched == nil || offset < f.fetched.From || offset >= f.fetched.Next {
		got, err := f.log.fetch(ctx, f.partition, offset)
		if err != nil {
			return nil, nil, false // retention has deleted it, or the pipeline is stopping
		}
		if f.fetched != nil {
			f.fetched.Release()
		}
		f.fetched, f.at = got, false
	}
	if !f.at || f.records.Offset > offset {
		f.records.Reset(f.fetched)
		f.at = f.records.Next()
	}
	for f.at && f.records.Offset < offset {
		f.at = f.records.Next()
	}
	if !f.at || f.records.Offset != offset {
		return nil, nil, false // compacted
	}
	return f.records.Key, f.records.Value, true
}

// Close implements connectors.Finder.
func (f *finder) Close() error {
	f.records.Release()
	return nil
}
