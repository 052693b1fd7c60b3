package log

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/replica"
)

func TestTierTakesAQuietPartition(t *testing.T) {
	onTierNode(t, "remote.storage.enable=true local.retention.ms=10000", func(n *tierNode) {
		n.equal("segment.bytes", n.meta.Image().TopicByName("a").Number("segment.bytes"), 128<<20)
		n.write(3)
		n.pass(5)
		n.equal("objects before their time", len(n.store.keys()), 0)
		n.equal("the backlog", n.leader().TierStatus().BacklogBytes, n.leader().Size())
		n.evict()
		n.restart()
		n.write(1)
		n.reads(0, offsetsBetween(0, 4), nil)
		for sentinel, want := range map[int64]int64{-1: 4, -2: 0, -4: 3, -5: 2, -6: 3} {
			n.equal("ListOffsets", n.listOffset(sentinel).Offset, want)
		}
	})
}

// Transactions span objects and the border with the local log.
func TestTierHidesAbortedTransactions(t *testing.T) {
	rng := seeded(t)
	onTierNode(t, "remote.storage.enable=true segment.bytes=1024 local.retention.bytes=3000", func(n *tierNode) {
		var committed []int64
		var open [3][]int64
		var sequence [3]int32
		end := func(p int64, marker record.Marker) {
			n.append(record.ControlBatch(record.Control{Marker: marker}, p, 0, time.Now().UnixMilli()))
			if marker == record.Commit {
				committed = append(committed, open[p]...)
			}
			open[p] = nil
		}
		for range 70 {
			if p := rng.Int64N(3); open[p] != nil && rng.IntN(4) == 0 {
				end(p, []record.Marker{record.Abort, record.Commit}[rng.IntN(2)])
				n.pass(1)
			} else {
				open[p] = append(open[p], n.append(producerBatch(p, sequence[p], true)).BaseOffset)
				sequence[p]++
			}
		}
		for p := range int64(3) {
			end(p, record.Abort)
		}
		n.pass(5)
		n.equal("evicted", n.leader().LocalStart() > 30, true)
		slices.Sort(committed)
		for from := range n.leader().LogEnd() {
			at, _ := slices.BinarySearch(committed, from)
			n.reads(from, committed[at:], nil)
		}
	})
}

// duringRead is an Allocator that runs in the middle of a read.
type duringRead func()

func (f duringRead) Buffer(size int) []byte {
	f()
	return make([]byte, size)
}

// The batches were read, but the list of aborted transactions went with their segment.
func TestTierServesAFetchThatRacesWithEviction(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.append(producerBatch(7, 0, true))
		n.append(record.ControlBatch(record.Control{Marker: record.Abort}, 7, 0, 0))
		n.write(3)
		r, err := n.leader().FetchInto(duringRead(n.evict), 0, 1<<20, replica.ReadCommitted, true)
		n.must(err)
		n.equal("the read has turned to the tier", r.Loading != nil, true)
		n.reads(0, offsetsBetween(2, 5), nil)
	})
}

func TestTierSendsABatchBeyondTheLimitsOfAFetch(t *testing.T) {
	onTierNode(t, tiering+" max.message.bytes=9000000", func(n *tierNode) {
		large := paddedBatch(record.Plain(), strings.Repeat("k", 5<<20), 0)
		n.append(large)
		n.write(1)
		n.evict()
		req := n.fetchRequest("a", 0)
		req.MaxBytes = 1
		got := fetched(ask[*kmsg.FetchResponse](serveOnPipes(n.t, n.Node, ListenerOptions{}).dial(n.t), 12, req))
		n.equal("bytes", len(got.RecordBatches), len(large))
	})
}

func TestTierTakesAnObjectOfSeveralBlocks(t *testing.T) {
	rng := seeded(t)
	onTierNode(t, "remote.storage.enable=true local.retention.ms=1", func(n *tierNode) {
		for n.leader().Size() < 5<<20 {
			n.append(paddedBatch(record.Plain(), strings.Repeat("k", rng.IntN(512<<rng.IntN(11))), time.Now().UnixMilli()))
		}
		n.evict()
		n.equal("objects", len(n.store.keys()), 1)
		n.reads(0, offsetsBetween(0, n.leader().LogEnd()), nil)
	})
}

func TestTierSearchesByTime(t *testing.T) {
	rng := seeded(t)
	onTierNode(t, tiering, func(n *tierNode) {
		times := []int64{5, 900}
		n.append(paddedBatch(record.Plain(), "k", times...))
		for i := range 14 {
			if i == 12 {
				n.evict()
			}
			pair := []int64{rng.Int64N(60), rng.Int64N(60)}
			if i == 8 {
				pair[0] = 1000
			}
			n.append(paddedBatch(record.Plain(), "k", pair...))
			times = append(times, pair...)
		}
		var read sync.Map
		n.store.before(func(_ context.Context, op, key string) error {
			if op == "get" {
				read.Store(key, true)
			}
			return nil
		})
		n.equal("the record at 1000", n.listOffset(901).Offset, 18)
		for key := range read.Range {
			n.equal(key.(string)+" can have it", strings.Contains(key.(string), "-1000-"), true)
		}
		for _, start := range []int{0, 3, 19, 27} { // all but the first point into a batch
			n.trim(int64(start))
			for ms := range int64(62) {
				want := slices.IndexFunc(times[start:], func(t int64) bool { return t >= ms })
				if want >= 0 {
					want += start
				}
				n.equal("the search", n.listOffset(ms).Offset, want)
			}
			n.equal("the newest", n.listOffset(-3).Offset, start+slices.Index(times[start:], slices.Max(times[start:])))
			n.reads(int64(start), offsetsBetween(int64(start), 30), nil)
			n.reads(int64(start-1), nil, kerr.OffsetOutOfRange)
		}
		n.evict()
		n.reads(27, offsetsBetween(27, 30), nil)
	})
}

func TestTierRetention(t *testing.T) {
	onTierNode(t, "remote.storage.enable=true segment.bytes=1024 retention.bytes=12000", func(n *tierNode) {
		n.write(20)
		n.pass(5)
		n.equal("both places together exceed the limit", n.leader().Size()+n.leader().TierStatus().Bytes > 15_000, true)
		n.equal("the start", n.leader().LogStart(), 0)
		first := n.store.keys()[0]
		n.write(20)
		n.pass(5)
		s := n.leader().TierStatus()
		n.equal("the size is just above the limit", (s.Bytes+s.BacklogBytes-12_000)/2200 == 0 && s.Bytes+s.BacklogBytes >= 12_000, true)
		n.equal("the first object for now", n.store.keys()[0], first)
		n.pass(25)
		size := 0
		for _, key := range n.store.keys() {
			size += len(n.store.all()[key])
		}
		n.equal("the bytes in the store", size, s.Bytes)
		n.reads(s.Start, offsetsBetween(s.Start, 40), nil)

		n.append(paddedBatch(record.Plain(), "from the future", time.Now().AddDate(10, 0, 0).UnixMilli()))
		n.must(n.alter("retention.ms=3000"))
		n.pass(35)
		n.equal("what is left", []any{n.store.keys(), n.leader().LogStart(), n.leader().Size(), n.leader().TierStatus().Bytes}, "[[] 41 0 0]")
	})
}

func TestTierTakesAFormerlyCompactedTopic(t *testing.T) {
	onTierNode(t, "segment.bytes=1024 cleanup.policy=compact,delete min.cleanable.dirty.ratio=0", func(n *tierNode) {
		for _, key := range "abcdxxxxxefxxxgxxxxh" {
			n.append(paddedBatch(record.Plain(), string(key), time.Now().UnixMilli()))
		}
		n.pass(5)
		n.trim(1)
		want, _ := n.read(1)
		n.equal("compacted", len(want) < 12, true)
		n.must(n.alter(tiering + " cleanup.policy=delete"))
		n.evict()
		n.reads(0, nil, kerr.OffsetOutOfRange)
		for _, from := range offsetsBetween(1, 20) {
			at, _ := slices.BinarySearch(want, from)
			n.reads(from, want[at:], nil)
		}
	})
}

func TestTierThrottlesAnOldBacklog(t *testing.T) {
	onTierNode(t, "segment.bytes=1024", func(n *tierNode) {
		_, err := host.Ask[any](n.t.Context(), n.meta, meta.AlterDefaults{Changes: []meta.ConfigChange{{Key: meta.LeaderThrottle, Value: "500"}}})
		n.must(err)
		n.write(60)
		n.must(n.alter(tiering))
		n.pass(10)
		s := n.leader().TierStatus()
		if s.Bytes < 3000 || s.Bytes > 9000 || s.LocalStart > s.End {
			n.t.Fatalf("after ten virtual seconds: %+v", s)
		}
		n.write(30) // these go on top
		n.pass(2)
		n.equal("uploads keep up with producers", n.leader().TierStatus().End >= s.End+25, true)
		n.evict()
		n.reads(0, offsetsBetween(0, 90), nil)
	})
}

func TestTierNamesAnOpenTransaction(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.write(1)
		n.append(producerBatch(77, 0, true))
		n.write(5)
		n.pass(25)
		n.equal("the end of the tier", n.leader().TierStatus().End, 1)
		n.mentions(n.faults(), "producer 77 ")
		n.append(record.ControlBatch(record.Control{Marker: record.Commit}, 77, 0, 0))
		n.evict()
		n.must(n.faults())
	})
}

func TestTierConfigs(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		for config, remedy := range map[string]string{
			"cleanup.policy=compact":                     "cleanup.policy=delete",
			"remote.log.copy.disable=true":               "leave that out",
			"retention.ms=5 local.retention.ms=6":        "lower the local limit",
			"retention.bytes=5 local.retention.bytes=-1": "lower the local limit",
		} {
			n.mentions(n.alter(config), remedy)
			n.mentions(n.create("b", "remote.storage.enable=true "+config), remedy)
		}
		_, err := host.Ask[any](n.t.Context(), n.meta, meta.AlterDefaults{Changes: []meta.ConfigChange{{Key: "log.cleanup.policy", Value: "compact"}}})
		n.mentions(err, `topic "a"`)
		n.mentions(n.alter("remote.storage.enable=false"), "remote.log.delete.on.disable=true")
	})
}

func TestTierPurges(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.write(4)
		n.evict()
		old := n.store.keys()[0]
		n.write(1)
		n.must(n.alter("remote.storage.enable=false remote.log.delete.on.disable=true"))
		n.reads(0, nil, kerr.OffsetOutOfRange)
		n.must(n.alter("remote.storage.enable=true"))
		n.must(n.outcome(n.meta.CreatePartitions(n.t.Context(), meta.CreatePartitions{Topics: []meta.MorePartitions{{Name: "a", Count: 2}}})))
		n.evict()
		n.equal("objects of the new generation", len(n.store.keys()), 1)
		n.reads(4, []int64{4}, nil)
		restored, err := meta.NewImage().Apply(1, n.meta.Image().Records())
		n.must(err)
		n.equal("a snapshot", restored.Fingerprint(), n.meta.Image().Fingerprint())
		n.equal("the new partition's generation", restored.TopicByName("a").Tier(1).Generation, restored.TopicByName("a").Tier(0).Generation)

		unknown := old[:33] + "unknown-0/0/x"
		n.store.set(old, []byte("from a deposed leader"))
		n.store.set(unknown, []byte("x"))
		n.must(n.outcome(n.meta.DeleteTopics(n.t.Context(), meta.DeleteTopics{Topics: []meta.TopicRef{{Name: "a"}}})))
		n.pass(65)
		n.equal("what is left", n.store.keys(), []string{unknown})
		n.equal("purges", slices.Collect(n.meta.Image().TierPurges()), "[]")
	})
}
