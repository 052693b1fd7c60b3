package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Each of these tests fails without one rule of docs/internals/shards.md.

// spread starts a worker for each shard of a file, and returns them in the order of their shards.
func (s *spreadSite) spread(file string, session time.Duration) []*worker {
	s.t.Helper()
	var all []*worker
	for _, name := range []string{"a", "b", "c"} {
		all = append(all, s.start(file, Options{Worker: name, Dir: s.dir, SessionTimeout: session}))
	}
	for _, w := range all {
		s.awaitShards(w, len(all))
	}
	index := func(w *worker) int {
		return slices.Max(append(slices.Clone(w.membership.Load().group.currentView().Assigned), -1))
	}
	testwait.Until(s.t, "a shard for each worker", func() bool { return !slices.ContainsFunc(all, func(w *worker) bool { return index(w) < 0 }) })
	slices.SortFunc(all, func(a, b *worker) int { return index(a) - index(b) })
	s.awaitEpochs(all, 2)
	return all
}

// awaitEpochs waits until each worker has committed that many more, or rests. Only in virtual time
// can it tell a resting worker from a slow one.
func (s *site) awaitEpochs(workers []*worker, n int64) {
	s.t.Helper()
	for _, w := range workers {
		from, last, since := w.Stats().Commits, int64(0), time.Now()
		testwait.Until(s.t, "epochs", func() bool {
			if now := w.Stats().Commits; now != last {
				last, since = now, time.Now()
			}
			return last >= from+n || last > 0 && time.Since(since) > 500*time.Millisecond
		})
	}
}

// event writes one row to each of the partitions.
func (s *spreadSite) event(key, second int, partitions ...int32) {
	s.t.Helper()
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	at := time.Unix(1_700_000_000+int64(second), 0).UTC().Format(time.RFC3339)
	for _, partition := range partitions {
		s.must(p.Append("events", partition, time.Now().UnixMilli(), nil, fmt.Appendf(nil, `{"k":%d,"t":%q}`, key, at)))
	}
	s.must(p.Flush(s.t.Context()))
}

func (s *site) expectNow(want ...string) {
	s.t.Helper()
	if got := readTopic(s.t, s.cluster, "out"); !slices.Equal(strings.Fields(strings.Join(got, " ")), want) {
		s.t.Fatalf("got %q, want %q", got, want)
	}
}

// stopAfterRead stops all workers while one of them commits the offsets of a partition of events.
func (s *site) stopAfterRead(workers []*worker, write func()) {
	s.t.Helper()
	asked := make(chan struct{})
	stop := sync.OnceFunc(func() {
		for _, w := range workers {
			w.cancel()
		}
		for _, w := range workers {
			<-w.membership.Load().group.Leaving()
		}
		close(asked)
	})
	for _, w := range workers {
		w.asked.Store(new(func(req kmsg.Request) {
			if commit, ok := req.(*kmsg.TxnOffsetCommitRequest); ok && len(commit.Topics) > 1 {
				stop()
			}
		}))
	}
	write()
	testwait.Receive(s.t, "a commit of offsets", asked)
	for _, w := range workers {
		s.must(w.wait())
	}
}

func TestTheSlowestShardHoldsAllWindows(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		workers := s.spread(spreadFile, 0)
		s.event(1, 0, 0, 1, 2, 3)
		s.event(1, 10, 0, 2, 3)
		s.awaitEpochs(workers, 4)
		s.event(1, 1, 1)
		s.event(1, 10, 1)
		testwait.Until(t, "the window", func() bool { return len(s.results()) > 0 })
		s.expectNow(`{"keys":1,"rows":5}`)
	})
}

func TestACutWaitsForRows(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		workers := s.spread(`pipeline: p
options: {workers: 3, state_partitions: 6, epoch_max: 50ms}
sources: {s: {topic: events, schema: {k: int64}}}
operators:
  a: {from: s, aggregate: {by: [k], compute: {n: count()}}}
  b: {from: a, aggregate: {by: [n], compute: {m: count()}}}
  c: {from: b, aggregate: {by: [m], compute: {l: count()}}}
  d: {from: c, aggregate: {by: [l], compute: {total: sum(l)}}}
sinks: {o: {from: d, topic: out}}
`, 0)
		s.stopAfterRead(workers, func() { s.event(1, 0, 1) })
		s.expectNow(`{"l":1,"total":1}`)
	})
}

func TestACutWaitsForWatermarks(t *testing.T) {
	testseed.Slow(t)
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		workers := s.spread(`pipeline: p
options: {workers: 3, state_partitions: 6, epoch_max: 50ms}
sources: {s: {topic: events, schema: {k: int64, t: timestamp}, event_time: {field: t, out_of_order: 0s}}}
operators:
  some: {from: s, filter: k > 0}
  a: {from: some, aggregate: {by: [k], window: {tumbling: 1s}, compute: {n: count()}}}
  b: {from: a, aggregate: {by: [n], window: {tumbling: 2s}, compute: {m: count()}}}
  c: {from: b, aggregate: {window: {tumbling: 10s}, compute: {total: sum(m)}}}
  short: {from: c, map: {total: total}}
sinks: {o: {from: short, topic: out}}
`, 0)
		s.event(1, 0, 0)
		s.event(0, 5, 1)
		s.event(0, 10, 0, 2, 3)
		testwait.Until(t, "the rows", func() bool { return workers[0].Stats().RowsIn+workers[1].Stats().RowsIn+workers[2].Stats().RowsIn == 5 })
		s.awaitEpochs(workers, 2)
		s.stopAfterRead(workers, func() { s.event(0, 10, 1) })
		s.expectNow(`{"total":1}`)
	})
}

func TestANewPartitionReopensNoWindow(t *testing.T) {
	testseed.Slow(t)
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		workers := s.spread(spreadFile, 0)
		s.fill()
		s.fill()
		s.expectWindows()
		first := s.awaitShards(workers[0], 3)
		s.must(s.client.GrowTopic(t.Context(), "events", eventPartitions+1))
		s.event(1, 0, eventPartitions)
		s.event(eventKeys, 30, eventPartitions)
		s.must(workers[2].stop()) // the cut finds the partition sooner than a look around would
		s.awaitLayout(workers[0], "the partition", func(l *layout.Layout) bool { return l.Distributed() && l.Epoch > first.Epoch })
		s.fill()
		s.expectWindows()
		var late int64
		for _, w := range workers {
			for _, n := range w.Stats().Nodes {
				late += n.Late
			}
		}
		if late != 1 {
			t.Errorf("%d rows were late, want 1", late)
		}
	})
}

// The successor fences the frozen worker at once. It also waits for a transaction that hides its last commits.
func TestAShardMovesWhole(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		workers := s.spread(spreadFile, 2*time.Second)
		before := s.awaitShards(workers[0], 3)
		other := s.client.NewTxnProducer(client.TxnOptions{TransactionalID: "other"})
		defer other.Close()
		s.must(errors.Join(other.Init(t.Context()), other.Append("p.shards", 1, 0, []byte("other"), nil), other.Flush(t.Context())))
		s.fill()
		s.fill()
		s.expectWindows()

		frozen, asleep := workers[1], make(chan struct{})
		freeze, thaw := sync.OnceFunc(func() { frozen.paused.Lock(); close(asleep) }), sync.OnceFunc(frozen.paused.Unlock)
		frozen.asked.Store(new(func(req kmsg.Request) {
			if commit, ok := req.(*kmsg.TxnOffsetCommitRequest); ok && len(commit.Topics) > 1 {
				freeze()
			}
		}))
		s.fill()
		testwait.Receive(t, "the freeze", asleep)
		defer thaw()
		var looked atomic.Int32
		for _, w := range []*worker{workers[0], workers[2]} {
			w.asked.Store(new(func(req kmsg.Request) {
				if list, ok := req.(*kmsg.ListOffsetsRequest); ok && list.Topics[0].Topic == "p.shards" {
					looked.Add(1)
				}
			}))
		}
		testwait.Until(t, "a successor to find both ends of the shard's records", func() bool { return looked.Load() >= 2 })
		s.must(other.End(t.Context(), false))
		s.expectWindows()
		thaw()
		s.fill()
		s.expectWindows()
		for _, w := range workers {
			if now := s.awaitShards(w, 3); now.Epoch != before.Epoch {
				t.Errorf("the layout of epoch %d has become that of epoch %d", before.Epoch, now.Epoch)
			}
		}
	})
}

func TestAReadingLiesWithinOneEpoch(t *testing.T) {
	testseed.Slow(t)
	s := newSpreadSite(t)
	var users strings.Builder
	for i := range 60_000 {
		fmt.Fprintf(&users, `{"id":%d,"name":"user %[1]d"}`+"\n", i)
	}
	s.must(os.WriteFile(filepath.Join(s.dir, "users.jsonl"), []byte(users.String()), 0o644))
	s.broker.ControlKey(kmsg.DeleteRecords.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		s.broker.KeepControl()
		return req.ResponseKind(), nil, true
	})
	workers := s.spread(`pipeline: p
options: {workers: 3, state_partitions: 6, epoch_max: 5ms, uncommitted_max_bytes: 64KiB}
sources:
  s: {topic: events, schema: {k: int64}}
  users: {file: users.jsonl, format: json, table: {key: id}, schema: {id: int64, name: string}}
operators: {named: {from: {left: s, right: users}, join: {on: {left: k, right: id}}}}
sinks: {o: {from: named, topic: out}}
`, 0)
	of := s.awaitShards(workers[0], 3)
	s.must(os.WriteFile(filepath.Join(s.dir, "new"), []byte(strings.ReplaceAll(users.String(), "user", "person")), 0o644))
	s.must(os.Rename(filepath.Join(s.dir, "new"), filepath.Join(s.dir, "users.jsonl")))
	var epochs []uint64 // of shard 1's messages
	testwait.Until(t, "a reading", func() (complete bool) {
		epochs = nil
		s.must(committed.NewLog(s.client, nil, false, nil).Preview().ReadTopic(t.Context(), "p.exchange", of.Exchange[:4], func(partition int32, _, value []byte) error {
			epoch, n := binary.Uvarint(value[2:])
			if isMessage := value[1] == 0; isMessage && partition >= 2 {
				epochs, complete = append(epochs, epoch), complete || exchange.Kind(value[2+n+2]) == exchange.CompleteKind
			}
			return nil
		}))
		return complete
	})
	if len(epochs) < 3 || epochs[0] != epochs[2] || len(slices.Compact(epochs)) > 2 { // the file may have been read twice
		t.Fatalf("the messages are of the epochs %v", epochs)
	}
}
