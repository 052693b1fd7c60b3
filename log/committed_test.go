package log

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/record"
)

// After a worker's crash, a consumer with Kafka's default isolation read 461,440 of 400,000 rows.
func TestATopicCanServeOnlyCommittedRecords(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 400_000} { // a large batch would be sent straight from its file
		_, addr := newNode(t)
		createTopic(t, addr, "results", 1, map[string]*string{"isolation.level": new("read_committed")})
		writer := client(t, addr, kgo.TransactionalID("w"), kgo.ProducerBatchCompression(kgo.NoCompression()))
		begin := func(value string) {
			t.Helper()
			if err := writer.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			produce(t, writer, "results", value)
		}
		end := func(commit kgo.TransactionEndTry) {
			t.Helper()
			if err := writer.EndTransaction(within(t), commit); err != nil {
				t.Fatal(err)
			}
		}
		aborted := strings.Repeat("x", size)
		reader := client(t, addr, kgo.ConsumeTopics("results"), kgo.FetchMaxPartitionBytes(1000))
		for _, value := range []string{"a", "b"} {
			begin(aborted)
			end(kgo.TryAbort)
			begin(value)
			end(kgo.TryCommit)
		}
		begin(aborted)
		produce(t, client(t, addr), "results", "c") // behind the open transaction
		got := values(consume(t, reader, 2))
		// Spark planned to read up to the end that ListOffsets named, and failed when Fetch did not serve it.
		if end := listOffset(dial(t, addr), 7, "results", -1).Offset; end != 8 {
			t.Errorf("the topic ends at %d, want the open transaction's offset 8", end)
		}
		end(kgo.TryAbort)
		if got = append(got, values(consume(t, reader, 1))...); !slices.Equal(got, []string{"a", "b", "c"}) {
			t.Errorf("read %.20q", got)
		}
	}
}

const onlyCommitted = "isolation.level=read_committed"

// transactions writes those of several producers to the topic "a".
type transactions struct {
	n         *tierNode
	sequences map[int64]int32
	open      map[int64][]int64 // offsets by producer
	committed []int64
}

func newTransactions(n *tierNode) *transactions {
	return &transactions{n: n, sequences: map[int64]int32{}, open: map[int64][]int64{}}
}

func (x *transactions) write(producer int64, size int) {
	var b record.Builder
	b.Append(time.Now().UnixMilli(), fmt.Append(nil, x.n.leader().LogEnd()), make([]byte, size), nil)
	x.open[producer] = append(x.open[producer], x.n.leader().LogEnd())
	x.n.append(b.Finish(record.Header{LeaderEpoch: -1, Attributes: record.AttrTransactional, ProducerID: producer, BaseSequence: x.sequences[producer]}))
	x.sequences[producer]++
}

func (x *transactions) end(producer int64, marker record.Marker) {
	x.n.append(record.ControlBatch(record.Control{Marker: marker}, producer, 0, time.Now().UnixMilli()))
	if marker == record.Commit {
		x.committed = append(x.committed, x.open[producer]...)
	}
	delete(x.open, producer)
}

// check reads the topic at both levels, as a client that filters nothing and advances only by batches. It returns the number of fetches.
func (x *transactions) check(send func(*kmsg.FetchRequest) *kmsg.FetchResponse, change func(*kmsg.FetchRequest)) (fetches int) {
	n := x.n
	n.t.Helper()
	end := n.leader().LastStable()
	want := slices.DeleteFunc(slices.Sorted(slices.Values(x.committed)), func(offset int64) bool { return offset >= end })
	for level, high := range []int64{end, n.leader().HighWatermark()} {
		var got []int64
		for at := int64(0); at < end; fetches++ {
			req := n.fetchRequest("a", at)
			req.IsolationLevel = int8(level)
			change(req)
			r := fetched(send(req))
			if len(r.RecordBatches) == 0 || len(r.AbortedTransactions) > 0 || r.HighWatermark != high {
				n.t.Fatalf("level %d, offset %d of %d: error %d, %d bytes, aborted %v, high watermark %d", level, at, end, r.ErrorCode, len(r.RecordBatches), r.AbortedTransactions, r.HighWatermark)
			}
			for rest := r.RecordBatches; len(rest) > 0; {
				h, _ := record.ParseHeader(rest)
				if _, err := record.Check(rest[:h.Size()], record.Limits{}); err != nil || h.Count == 0 || h.BaseOffset < at || h.BaseOffset >= end {
					n.t.Fatalf("level %d, offset %d of %d: %+v: %v", level, at, end, h, err)
				}
				if !h.Control() {
					got = append(got, h.BaseOffset)
				}
				at, rest = h.LastOffset()+1, rest[h.Size():]
			}
		}
		n.equal(fmt.Sprint("the records at level ", level), got, want)
	}
	n.equal("the end", n.listOffset(-1).Offset, end)
	return fetches
}

func (n *tierNode) sendFetch(req *kmsg.FetchRequest) *kmsg.FetchResponse {
	return n.request(12, req).(*kmsg.FetchResponse)
}

// After a worker's crash, kafka-go met the empty batches that stood for aborted ones. It returned to offset 1 for ever, or panicked.
func TestAbortedBatchesAreLeftOut(t *testing.T) {
	for name, configs := range map[string]string{"local": "segment.bytes=4096", "tiered": tiering, "compacted": "cleanup.policy=compact segment.bytes=1024 min.cleanable.dirty.ratio=0"} {
		t.Run(name, func(t *testing.T) {
			random := seeded(t)
			onTierNode(t, onlyCommitted+" "+configs, func(n *tierNode) {
				x := newTransactions(n)
				for range 12 {
					for range 15 {
						if producer := random.Int64N(3); random.IntN(4) > 0 || x.open[producer] == nil {
							x.write(producer, random.IntN(600))
						} else {
							x.end(producer, []record.Marker{record.Abort, record.Commit}[random.IntN(2)])
						}
					}
					n.pass(3)
					x.check(n.sendFetch, func(req *kmsg.FetchRequest) {
						req.MinBytes = 1 + random.Int32N(2)*random.Int32N(3000)
						req.Topics[0].Partitions[0].PartitionMaxBytes = random.Int32N(3000)
						if name != "tiered" { // a tier needs time
							req.MaxWaitMillis = random.Int32N(2) * 500
						}
					})
				}
			})
		})
	}
}

func TestAFetchReadsOnThroughAnAbort(t *testing.T) {
	onTierNode(t, onlyCommitted, func(n *tierNode) {
		x, defaults := newTransactions(n), func(*kmsg.FetchRequest) {}
		for range 20 {
			x.write(1, 1_000_000)
		}
		x.write(2, 1)
		x.write(1, 1)
		x.end(1, record.Abort)
		// The abort is longer than the work of one fetch, and its marker is behind an open transaction.
		n.equal("the fetches at both levels", x.check(n.sendFetch, defaults), 2*2)
		x.end(2, record.Commit)
		n.equal("the fetches once the marker is stable", x.check(n.sendFetch, defaults), 2*2)

		exact := n.fetchRequest("a", 0)
		clusterapi.Put(&exact.UnknownTags, clusterapi.ExactIsolation{})
		r := fetched(n.sendFetch(exact))
		n.equal("an import gets the stored batch, and its abort", []any{len(r.RecordBatches) > 1_000_000, len(r.AbortedTransactions)}, []any{true, 1})
	})
}

// On any compacted topic, kafka-go returned to offset 1 if a segment ended with an empty batch.
func TestEmptyBatchesAreLeftOut(t *testing.T) {
	onTierNode(t, "cleanup.policy=compact segment.bytes=1024 min.cleanable.dirty.ratio=0", func(n *tierNode) {
		for producer := range int64(6) { // compaction keeps the header of each producer's last batch
			n.append(producerBatch(producer, 0, false))
		}
		n.pass(5)
		first := func(change func(*kmsg.FetchRequest)) (count int32) {
			req := n.fetchRequest("a", 0)
			change(req)
			h, err := record.ParseHeader(fetched(n.sendFetch(req)).RecordBatches)
			n.must(err)
			return h.Count
		}
		n.equal("the records of the stored batch", first(func(req *kmsg.FetchRequest) { clusterapi.Put(&req.UnknownTags, clusterapi.ExactIsolation{}) }), 0)
		n.equal("the records of the first batch", first(func(*kmsg.FetchRequest) {}), 1)
		n.equal("those of a fetch that cannot read on", first(func(req *kmsg.FetchRequest) { req.MaxWaitMillis, req.MaxBytes = 0, 1 }), 0)
	})
}
