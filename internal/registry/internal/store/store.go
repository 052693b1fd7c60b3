// Package store keeps a registry's catalog in the topic _schemas. It is a Kafka client of the log.
package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/registry/internal/catalog"
	"github.com/millrace/millrace/internal/wait"
)

// The names of the topic, and of the transactional ID of all its writers.
const (
	Topic           = "_schemas"
	TransactionalID = "_schemas"
)

// staleAfter is how long a position in the topic is trusted. Compaction removes tombstones after a day, so
// a reader that continued much later could miss a delete.
const staleAfter = 10 * time.Minute

var partition = client.TopicPartition{Topic: Topic}

// Store reads and changes the catalog. It is safe for concurrent use, runs nothing in the background and
// needs no closing.
//
// Other registries elect a leader and forward writes to it. Here any node or process writes, and the log's
// transactions take the place of the election:
//
//  1. A writer initializes the one transactional ID, which fences the writer before it. It then reads to the
//     high watermark, decides, and commits. So a change commits only if it was decided on all earlier ones.
//  2. A change is acknowledged once it is visible, and Read first reads to the last stable offset. So every
//     Store shows what any has acknowledged.
//  3. A catalog holds whole transactions.
type Store struct {
	client           *client.Client
	logger           *slog.Logger
	reading, writing wait.Lock
	ambiguous        []int32              // the IDs last reported; guarded by reading
	view             atomic.Pointer[view] // replaced while reading is held
}

// view is a catalog and its place in the topic.
type view struct {
	catalog *catalog.Catalog
	topicID [16]byte
	next    int64
	at      time.Time
}

// New returns a store. The topic is created by the first change. The logger may be nil.
func New(c *client.Client, logger *slog.Logger) *Store {
	s := &Store{client: c, logger: cmp.Or(logger, slog.New(slog.DiscardHandler)), reading: wait.NewLock(), writing: wait.NewLock()}
	s.view.Store(&view{catalog: &catalog.Catalog{}})
	return s
}

// Last returns the catalog as it was last read.
func (s *Store) Last() *catalog.Catalog { return s.view.Load().catalog }

// Read returns the current catalog.
func (s *Store) Read(ctx context.Context) (*catalog.Catalog, error) {
	return s.catchUp(ctx, client.LastStable)
}

func (s *Store) catchUp(ctx context.Context, to client.OffsetSpec) (*catalog.Catalog, error) {
	if !s.reading.Acquire(ctx) {
		return nil, ctx.Err()
	}
	defer s.reading.Release()
	v := *s.view.Load()
	if err := s.advance(ctx, &v, to); err != nil {
		return nil, fmt.Errorf("read topic %s: %w", Topic, err)
	}
	v.at = time.Now()
	if old := s.view.Swap(&v); old.catalog != v.catalog {
		s.reportAmbiguous(v.catalog)
	}
	return v.catalog, nil
}

func (s *Store) reportAmbiguous(c *catalog.Catalog) {
	ids := c.AmbiguousIDs()
	if len(ids) > 0 && !slices.Equal(ids, s.ambiguous) {
		s.logger.Warn("records with some schema IDs cannot be decoded", "count", len(ids), "ids", ids[:min(len(ids), 20)], "error", c.CheckID(ids[0]))
	}
	s.ambiguous = ids
}

func (s *Store) advance(ctx context.Context, v *view, to client.OffsetSpec) error {
	t, err := s.client.DescribeTopic(ctx, Topic)
	switch {
	case errors.Is(err, client.ErrUnknownTopic) && v.next == 0:
		return nil
	case errors.Is(err, client.ErrUnknownTopic):
		return fmt.Errorf("it was deleted, with all schemas: restore it, or restart to begin without them: %w", err)
	case err != nil:
		return err
	case len(t.Partitions) != 1:
		return catalog.Errorf(catalog.NotPermitted, "The topic %s has %d partitions, but a registry needs exactly one", Topic, len(t.Partitions))
	}
	ends, err := s.client.ListOffsets(ctx, to, partition)
	if err != nil {
		return err
	}
	end := ends[partition]
	if t.ID != v.topicID || end < v.next || end > v.next && time.Since(v.at) > staleAfter {
		*v = view{catalog: &catalog.Catalog{}, topicID: t.ID}
	}
	if end == v.next {
		return nil
	}
	return s.fetch(ctx, v, end)
}

// fetch applies the records up to end, and those of a transaction that end divides.
func (s *Store) fetch(ctx context.Context, v *view, end int64) error {
	fetcher := s.client.NewFetcher(client.FetcherOptions{Isolation: client.ReadCommitted})
	defer fetcher.Close()
	cursor := fetcher.Open(partition, v.next)
	var records client.Records
	for v.next < end {
		got, err := cursor.Next(ctx)
		if gone, ok := errors.AsType[*client.OffsetOutOfRangeError](err); ok && gone.LogStart > v.next {
			v.next = gone.LogStart
			cursor.SeekTo(v.next)
			continue
		} else if err != nil {
			return err
		}
		var batch []catalog.Record
		for records.Reset(got); records.Next(); {
			batch = append(batch, catalog.Record{Key: bytes.Clone(records.Key), Value: bytes.Clone(records.Value)})
		}
		if err := records.Err(); err != nil {
			return err
		}
		v.catalog = v.catalog.Apply(batch)
		v.next = got.Next
		end = max(end, got.LastStable)
	}
	return nil
}
