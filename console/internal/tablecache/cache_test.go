package tablecache

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/logrange"
	"github.com/millrace/millrace/internal/testseed"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/log/record"
)

const (
	partitions = 2
	limitBytes = 64 << 10
	// compaction is long enough for the log to roll a segment and compact it.
	compaction = 20 * time.Second
)

// fixture is a cache and a node in virtual time, with the topic t.
type fixture struct {
	*testing.T
	node    *log.Node
	client  *client.Client
	writer  *client.TxnProducer
	cache   *Cache
	counted *viewer // through which the cache reads
}

func onLog(t *testing.T, test func(f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		quiet := slog.New(slog.DiscardHandler)
		f := &fixture{T: t, cache: New(limitBytes, quiet)}
		var err error
		f.node, err = log.Open(t.Context(), log.Options{DataDir: t.TempDir(), Sync: "os", Authorize: true, SuperUsers: []string{"User:admin"}, Logger: quiet})
		f.must(err)
		defer f.node.Close(context.Background())
		defer f.cache.Close()
		f.counted = &viewer{Cluster: f.node.Session(log.SessionOptions{Principal: log.EnginePrincipal})}
		f.create("t")
		defer func() { _ = f.writer.Close() }()
		test(f)
	})
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// create creates a topic that loses its tombstones at the second compaction, and new clients.
func (f *fixture) create(topic string) {
	if f.writer != nil {
		_ = f.writer.Close()
	}
	f.client = client.New(f.counted.Cluster, client.Options{})
	f.must(f.client.EnsureTopics(f.Context(), client.TopicSpec{Name: topic, Partitions: partitions, Configs: map[string]string{
		"cleanup.policy": "compact,delete", "segment.ms": "1000", "delete.retention.ms": "1", "min.cleanable.dirty.ratio": "0",
	}}))
	f.writer = f.client.NewTxnProducer(client.TxnOptions{TransactionalID: "writer"})
	f.must(f.writer.Init(f.Context()))
}

// write adds rows to the open transaction: KEY=VALUE, or KEY for a tombstone.
func (f *fixture) write(topic string, rows ...string) {
	for _, row := range rows {
		key, text, set := strings.Cut(row, "=")
		var value []byte
		if set {
			value = []byte(text)
		}
		f.must(f.writer.Append(topic, record.Partition([]byte(key), partitions), time.Now().UnixMilli(), []byte(key), value, client.Header{Key: []byte("h"), Value: []byte(key)}))
	}
	f.must(f.writer.Flush(f.Context()))
}

func (f *fixture) end(commit bool) {
	f.must(f.writer.End(f.Context(), commit))
	time.Sleep(100 * time.Millisecond) // for the markers
}

func (f *fixture) commit(rows ...string) {
	f.write("t", rows...)
	f.end(true)
}

func (f *fixture) snapshot(topic string) *Snapshot {
	return f.cache.Snapshot(f.Context(), f.counted, topic)
}

// rows reads t as a query does, from a snapshot or else from the log.
func (f *fixture) rows(s *Snapshot) (rows map[string]string, records int) {
	c := client.New(&viewer{Cluster: f.counted.Cluster, snapshot: s}, client.Options{})
	starts, ends, err := logrange.Bounds(f.Context(), c, client.LastStable, logrange.Partitions("t", partitions)...)
	f.must(err)
	rows = map[string]string{}
	reader := logrange.Reader{Client: c, Options: client.FetcherOptions{Isolation: client.ReadCommitted, PartitionMaxBytes: 100}}
	f.must(reader.Read(f.Context(), starts, ends, func(tp client.TopicPartition, r *client.Records) error {
		records++
		headers := r.Headers()
		headers.Next()
		rows[string(r.Key)] = fmt.Sprintf("%s %d %d %q %q", tp, r.Offset, r.Timestamp, r.Value, headers.KV)
		if r.Value == nil {
			delete(rows, string(r.Key))
		}
		return headers.Err()
	}))
	return rows, records
}

// check compares a new snapshot with the log. The function that it returns checks that the snapshot has not changed.
func (f *fixture) check() (again func()) {
	f.Helper()
	want, _ := f.rows(nil)
	s := f.snapshot("t")
	if s == nil {
		f.Fatal("the table has no copy")
	}
	again = func() {
		f.Helper()
		if got, records := f.rows(s); !maps.Equal(got, want) || records != len(want) {
			f.Fatalf("the copy has %d records:\n%v\nthe log has:\n%v", records, got, want)
		}
	}
	again()
	return again
}

// viewer is a cluster that counts the bytes fetched, and prefers a snapshot if it has one.
type viewer struct {
	client.Cluster
	snapshot *Snapshot
	fetched  atomic.Int64
}

type viewersBroker struct {
	*viewer
	id int32
}

func (v *viewer) Broker(id int32) kmsg.Requestor { return viewersBroker{v, id} }

func (b viewersBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if b.snapshot != nil {
		if resp := b.snapshot.Answer(ctx, req); resp != nil {
			return resp, nil
		}
	}
	resp, err := b.Cluster.Broker(b.id).Request(ctx, req)
	if fetched, ok := resp.(*kmsg.FetchResponse); ok && err == nil {
		for _, t := range fetched.Topics {
			for _, p := range t.Partitions {
				b.fetched.Add(int64(len(p.RecordBatches)))
			}
		}
	}
	return resp, err
}

func TestCopyEqualsTheLogInRandomHistories(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	onLog(t, func(f *fixture) {
		earlier := f.check()
		for step := range testseed.Size(200, 1000) {
			for range 1 + random.IntN(4) {
				f.write("t", fmt.Sprint(random.IntN(30), []string{"", "=", fmt.Sprint("=", step)}[random.IntN(3)]))
			}
			if random.IntN(6) == 0 { // while the transaction is open
				next := f.check()
				earlier()
				earlier = next
			}
			f.end(random.IntN(4) > 0)
			switch n := random.IntN(60); {
			case n < 15:
				time.Sleep(compaction)
			case n < 18:
				tp := client.TopicPartition{Topic: "t", Partition: random.Int32N(partitions)}
				starts, ends, err := logrange.Bounds(f.Context(), f.client, client.LastStable, tp)
				f.must(err)
				f.must(f.client.DeleteRecords(f.Context(), tp, max(starts[tp], ends[tp]-random.Int64N(20))))
			case n < 19:
				f.must(f.client.DeleteTopics(f.Context(), "t"))
				f.create("t")
				earlier = func() {}
			}
		}
		f.cache.Close()
		if used := f.cache.memory.used.Load(); used != 0 {
			f.Errorf("%d bytes are still counted", used)
		}
	})
}

func TestTombstoneExpiresWhileNobodyLooks(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.commit("gone=1")
		f.check()
		f.commit("gone")
		for range 5 {
			f.commit("a=1", "b=1", "c=1", "d=1")
			time.Sleep(compaction)
		}
		if _, records := f.rows(nil); records%4 != 0 {
			f.Fatalf("the log has %d records, so it still has the tombstone", records)
		}
		f.check()
	})
}

func TestRecreatedTopicWithTheSameOffsets(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.commit("a=1")
		f.check()
		f.must(f.client.DeleteTopics(f.Context(), "t"))
		f.create("t")
		f.commit("a=2")
		f.check()
	})
}

func TestAnotherLeaderMayHaveOtherRecords(t *testing.T) {
	before := State{leaderEpochs: []int32{1}, ends: logrange.Offsets{{}: 5}}
	after := State{leaderEpochs: []int32{2}, ends: before.ends}
	if !before.continues(before) || after.continues(before) || after.Equal(before) {
		t.Error("the leader's epoch is ignored")
	}
}

func TestOnlyNewRecordsAreReadUntilNobodyLooks(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.commit("large=" + strings.Repeat("x", 10_000))
		f.check()
		for _, commit := range []bool{true, false, true} {
			f.counted.fetched.Store(0)
			f.write("t", "a=1")
			f.end(commit)
			f.check()
			if got := f.counted.fetched.Load(); got > 200 {
				f.Errorf("fetched %d bytes for a record and its marker", got)
			}
		}
		time.Sleep(idleAfter + time.Second)
		synctest.Wait()
		if f.cache.memory.used.Load() != 0 || len(f.cache.followers) != 0 {
			f.Error("the table is still there")
		}
		f.check()
	})
}

func TestMemoryFollowsTheRowsThatAreLeft(t *testing.T) {
	onLog(t, func(f *fixture) {
		for i := range 1000 {
			f.write("t", fmt.Sprint(i, "=1"), fmt.Sprint(i), "a=1")
		}
		f.end(true)
		f.check()

		f.commit("large=" + strings.Repeat("x", limitBytes/2))
		if f.snapshot("t") != nil || f.cache.memory.used.Load() != 0 {
			f.Fatal("a table beyond its limit is kept")
		}
		f.counted.fetched.Store(0)
		if f.snapshot("t") != nil || f.counted.fetched.Load() != 0 {
			f.Error("it is tried again at once")
		}
		for i, topic := range []string{"first", "second", "third"} {
			f.create(topic)
			f.write(topic, "a="+strings.Repeat("x", limitBytes/3))
			f.end(true)
			if kept := f.snapshot(topic) != nil; kept != (i < 2) {
				f.Errorf("the %s table of a third of the memory is kept: %v", topic, kept)
			}
		}
	})
}

func TestNoSnapshotWithoutTheRightOrAfterAddedPartitions(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.commit("a=1", "b=1", "c=1", "d=1")
		f.check()
		if f.cache.Snapshot(f.Context(), f.node.Session(log.SessionOptions{Principal: "User:anna"}), "t") != nil {
			f.Error("a user without rights got the table")
		}
		f.must(f.client.GrowTopic(f.Context(), "t", 7))
		if f.snapshot("t") != nil {
			f.Error("a table whose keys can be in two partitions is copied")
		}
	})
}

func TestRowsFurtherApartThanABatchCanSpan(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.commit("a=1")
		s := f.snapshot("t")
		p := record.Partition([]byte("a"), partitions)
		s.rows[p][0].offset = 5e9
		s.state.ends[client.TopicPartition{Topic: "t", Partition: p}] = 9e9
		if rows, _ := f.rows(s); !strings.Contains(rows["a"], " 5000000000 ") {
			f.Errorf("got %v", rows)
		}
	})
}
