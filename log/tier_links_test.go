package log

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/storage/progress"
	"github.com/millrace/millrace/internal/wait"
)

// largeObjects is tiering with objects of many blocks.
const largeObjects = "remote.storage.enable=true retention.ms=-1 local.retention.ms=1"

// linkedStore is a memStore behind a link, which carries rate bytes a second for each request.
type linkedStore struct {
	*memStore
	rate   int
	listed atomic.Int64 // objects of partitions
}

func (n *tierNode) behindLink(rate int) *linkedStore {
	s := &linkedStore{memStore: n.store, rate: rate}
	n.restart(func(o *Options) { o.Tier, o.tierCacheBytes = s, 8<<20 })
	return s
}

func (s *linkedStore) carry(ctx context.Context, size int) error {
	for ; size > 0 && wait.For(ctx, time.Duration(min(size, s.rate))*time.Second/time.Duration(s.rate)) == nil; size -= s.rate {
		progress.Report(ctx)
	}
	return ctx.Err()
}

func (s *linkedStore) Put(ctx context.Context, key string, size int64, crc32c uint32, open func() io.Reader) error {
	if err := s.carry(ctx, int(size)); err != nil {
		return err
	}
	return s.memStore.Put(ctx, key, size, crc32c, open)
}

func (s *linkedStore) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	return errors.Join(s.carry(ctx, len(p)), s.memStore.ReadAt(ctx, key, p, off))
}

func (s *linkedStore) List(ctx context.Context, prefix string, found func(string, int64)) error {
	return s.ListAfter(ctx, prefix, "", found)
}

func (s *linkedStore) ListAfter(ctx context.Context, prefix, after string, found func(string, int64)) error {
	return s.memStore.List(ctx, prefix, func(key string, size int64) {
		if key <= after {
			return
		}
		if !strings.Contains(key, "/marker/") {
			s.listed.Add(1)
		}
		found(key, size)
	})
}

// writeLarge appends batches of 50 records and 50 kB.
func (n *tierNode) writeLarge(batches int) {
	for range batches {
		n.append(sizedBatch(50, 1000))
	}
}

func (n *tierNode) downloads(atMost int, read func()) {
	n.t.Helper()
	before := n.replicas.TierStats().DownloadedBytes
	read()
	synctest.Wait() // for what is read ahead
	if got := n.replicas.TierStats().DownloadedBytes - before; got > int64(atMost) {
		n.t.Errorf("%d bytes were downloaded, want at most %d", got, atMost)
	}
}

// Uploads timed out and began again for ever, and a search by time blamed the store.
func TestTierBehindASlowLink(t *testing.T) {
	onTierNode(t, largeObjects, func(n *tierNode) {
		n.behindLink(12_000)
		n.writeLarge(12)
		n.evict()
		n.downloads(300_000, func() {
			n.equal("the first search", n.listOffset(0).ErrorCode, kerr.RequestTimedOut.Code)
			n.listOffset(0)
			n.equal("the third", n.listOffset(0).Offset, 0)
		})
		n.equal("failed requests", n.replicas.TierStats().FailedRequests, 0)
		n.must(n.faults())
	})
}

// Readers that together needed more than the cache evicted each other's blocks before they had read them.
func TestTierDownloadsLittleMoreThanPacedReadersTake(t *testing.T) {
	onTierNode(t, largeObjects, func(n *tierNode) {
		n.behindLink(100e6)
		n.writeLarge(480)
		n.evict()
		offsets := []int64{0, 4000, 8000, 12000, 16000, 20000}
		n.downloads(18e6*1.1, func() {
			for range 3 {
				for i, offset := range offsets {
					req := n.fetchRequest("a", offset)
					req.Topics[0].Partitions[0].PartitionMaxBytes = 1 << 20
					for rest := fetched(n.request(12, req).(*kmsg.FetchResponse)).RecordBatches; len(rest) > 0; {
						h, _ := record.ParseHeader(rest)
						offsets[i], rest = h.LastOffset()+1, rest[h.Size():]
					}
					n.pass(2)
				}
			}
		})
		n.equal("the positions", offsets, "[3000 7000 11000 15000 19000 23000]")
		n.downloads(24e6*1.1, func() { n.reads(0, offsetsBetween(0, 24000), nil) })
	})
}

func TestTierDownloadsOneBlockForAFewJobs(t *testing.T) {
	onShareNode(t, largeObjects, func(n *tierNode, a, _ *sharer) {
		n.writeLarge(40)
		n.evict()
		n.downloads(300_000, func() {
			for range 20 {
				a.fetch(8, exactRecords, longPoll)
				time.Sleep(100 * time.Millisecond) // a worker that takes no time would be read ahead of
			}
			n.equal("jobs", a.fetch(8, exactRecords, longPoll), "160-167x1")
		})
	})
}

func TestTierListsOnlyNewObjects(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		store := n.behindLink(100e6)
		n.write(20)
		n.evict()
		n.reads(0, offsetsBetween(0, 20), nil)
		store.listed.Store(0)
		n.write(1)
		n.evict()
		n.reads(0, offsetsBetween(0, 21), nil)
		n.equal("listed objects", store.listed.Load(), 1)
	})
}

func (s *memStore) archive(keys ...string) {
	s.before(func(_ context.Context, op, key string) error {
		if op == "get" && slices.Contains(keys, key) {
			return errors.New("403 InvalidObjectState")
		}
		return nil
	})
}

// Consumers of archived objects waited for ever, and cluster info showed no problem.
func TestTierShowsReadsThatKeepFailing(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.write(6)
		n.evict()
		keys := n.store.keys()
		n.store.archive(keys[0], keys[2])
		n.reads(0, nil, kerr.KafkaStorageError)
		n.must(n.faults()) // after one failure
		n.pass(10)
		n.mentions(n.faults(), "offsets 0 to 1 of a/0 need the object mem/"+keys[0]+", which cannot be read (403 InvalidObjectState)")
		found := n.findings()
		n.equal("verify names both", len(found) == 2 && strings.Contains(found[1].What, keys[2]), true)
		n.store.archive()
		n.pass(10)
		n.must(n.faults())
	})
}

// A lifecycle rule took the oldest objects of a topic that is kept for ever, and nobody read that far back.
func TestTierNoticesALifecycleRule(t *testing.T) {
	for text, rule := range map[string]func(s *memStore, key string){
		"is missing":         func(s *memStore, key string) { s.set(key, nil) },
		"InvalidObjectState": func(s *memStore, key string) { s.archive(key) },
	} {
		onTierNode(t, tiering, func(n *tierNode) {
			n.restart(func(o *Options) { o.scrubInterval = 20 * time.Second })
			n.write(6)
			n.evict()
			rule(n.store, n.store.keys()[0])
			n.pass(30)
			n.mentions(n.faults(), text)
		})
	}
}
