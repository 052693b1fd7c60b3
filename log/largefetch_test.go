package log

import (
	"bytes"
	"encoding/binary"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/broker"
)

// TestLargeBatchesTakeLittleMemory: a Fetch gets at least one batch, however large, and
// that was not counted: 40 clients that asked for a batch of 100 MB took 3.9 GB. Here
// clients ask for a batch that is larger than they or the node have room for, and read
// no more than its length; meanwhile others get it whole.
func TestLargeBatchesTakeLittleMemory(t *testing.T) {
	testseed.Slow(t)
	n, addr := newNode(t)
	most := "30000000"
	createTopic(t, addr, "t", 1, map[string]*string{"max.message.bytes": &most})
	w := dial(t, addr)
	id := topicID(w, "t")
	values := []string{"before", strings.Repeat("large", 4<<20), "after"}
	for _, v := range values {
		batch := batchOf(record.Plain(), [2]string{"k", v})
		if p := produced(ask[*kmsg.ProduceResponse](w, 11, produceRequest("t", id, batch))); p.ErrorCode != 0 {
			t.Fatalf("error %d", p.ErrorCode)
		}
	}
	const slow = 50
	for range slow {
		s := dial(t, addr)
		s.send(13, fetchRequest("t", id, 1))
		var length [4]byte
		if _, err := io.ReadFull(s, length[:]); err != nil || binary.BigEndian.Uint32(length[:]) < 20<<20 {
			t.Fatal(length, err)
		}
	}
	for _, b := range n.broker.Stats().Budgets {
		if b.Name == "response" && (b.Used == 0 || b.Used > slow*256<<10) {
			t.Errorf("%d answers of 20 MiB take %d bytes", slow, b.Used)
		}
	}
	want, err := sessionFetch(within(t), n.Session(SessionOptions{}), fetchRequest("t", id, 1))
	if err != nil {
		t.Fatal(err)
	}
	for v := int16(4); v <= 18; v += int16(testseed.Size(14, 1)) {
		p := fetched(ask[*kmsg.FetchResponse](w, v, fetchRequest("t", id, 1)))
		if !bytes.Equal(p.RecordBatches, want.RecordBatches[:len(p.RecordBatches)]) || len(p.RecordBatches) < 20<<20 {
			t.Errorf("v%d: %d bytes, error %d", v, len(p.RecordBatches), p.ErrorCode)
		}
	}
	reader := client(t, addr, kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for i, r := range consume(t, reader, len(values)) {
		if string(r.Value) != values[i] {
			t.Errorf("record %d has %d bytes", i, len(r.Value))
		}
	}
}

// Recent records go from their files to the socket. Whatever the limits, a client gets the bytes
// that a Session reads into memory, and the metrics count the same.
func TestFetchFromFiles(t *testing.T) {
	const partitions = 3
	rng := seeded(t)
	n := openNode(t, vfs.OS(), func(o *Options) { o.DataDir, o.Sync = t.TempDir(), "os" })
	s, w := n.Session(SessionOptions{}), dial(t, serve(t, n))
	id := create(t, s, "t", partitions)
	for i := range 30 * partitions {
		req := produceRequest("t", id, batchOf(record.Plain(), [2]string{"a", "1"}, [2]string{"b", strings.Repeat(strconv.Itoa(i), rng.IntN(20_000))}))
		req.Topics[0].Partitions[0].Partition = int32(i % partitions)
		if p := produced(ask[*kmsg.ProduceResponse](w, 11, req)); p.ErrorCode != 0 {
			t.Fatalf("error %d", p.ErrorCode)
		}
	}
	counted := func() [2]int64 {
		topics := n.broker.Stats().Topics
		stats := topics[slices.IndexFunc(topics, func(s broker.TopicStats) bool { return s.Name == "t" })]
		return [2]int64{stats.BytesRead, stats.RecordsRead}
	}
	for range testseed.Size(20, 200) {
		req := fetchRequest("t", id, 0)
		req.MaxBytes, req.IsolationLevel = 8<<20, int8(rng.IntN(2))
		req.Topics[0].Partitions = slices.Repeat(req.Topics[0].Partitions, partitions)
		for i := range req.Topics[0].Partitions {
			p := &req.Topics[0].Partitions[i]
			p.Partition, p.FetchOffset, p.PartitionMaxBytes = int32(i), rng.Int64N(61), rng.Int32N(600_000)
		}
		before := counted()
		want, err := req.RequestWith(within(t), s.Broker(n.NodeID()))
		if err != nil {
			t.Fatal(err)
		}
		between := counted()
		got := ask[*kmsg.FetchResponse](w, int16(4+rng.IntN(15)), req)
		for i, p := range got.Topics[0].Partitions {
			if want := want.Topics[0].Partitions[i].RecordBatches; p.ErrorCode != 0 || !bytes.Equal(p.RecordBatches, want) {
				t.Fatalf("%+v: %d bytes and error %d, want %d bytes", req.Topics[0].Partitions[i], len(p.RecordBatches), p.ErrorCode, len(want))
			}
		}
		if after := counted(); after[0]-between[0] != between[0]-before[0] || after[1]-between[1] != between[1]-before[1] {
			t.Fatalf("bytes and records: %v, then %v after the session, and %v after the client", before, between, after)
		}
	}

	// The first part of an answer cannot stay in its file if more must be added to it.
	req := fetchRequest("t", id, 0)
	have := len(fetched(ask[*kmsg.FetchResponse](w, 13, req)).RecordBatches)
	req.MinBytes, req.MaxWaitMillis, req.MaxBytes, req.Topics[0].Partitions[0].PartitionMaxBytes = int32(have+1), 20_000, 8<<20, 8<<20
	w.send(13, req)
	more := batchOf(record.Plain(), [2]string{"c", strings.Repeat("x", 100_000)})
	if _, err := sessionProduce(within(t), s, produceRequest("t", id, more)); err != nil {
		t.Fatal(err)
	}
	resp, err := w.receive(req)
	if err != nil {
		t.Fatal(err)
	}
	if got := len(fetched(resp.(*kmsg.FetchResponse)).RecordBatches); got != have+len(more) {
		t.Errorf("the long poll has %d bytes, want %d", got, have+len(more))
	}
}

// A response ended at half of MaxBytes, because its bytes were counted twice. Our client took each omitted partition
// for one with large batches, and asked for ever more of it: two sources held 245 MiB instead of 64.
func TestFetchFillsItsResponse(t *testing.T) {
	const partitions, maxBytes = 20, 1 << 20
	n := openNode(t, vfs.OS(), func(o *Options) { o.DataDir, o.Sync = t.TempDir(), "os" })
	s := n.Session(SessionOptions{})
	id := create(t, s, "t", partitions)
	req := fetchRequest("t", id, 0)
	req.MaxBytes = maxBytes
	req.Topics[0].Partitions = slices.Repeat(req.Topics[0].Partitions, partitions)
	for i := range int32(partitions) {
		req.Topics[0].Partitions[i].Partition = i
		write := produceRequest("t", id, batchOf(record.Plain(), [2]string{"k", strings.Repeat("v", 60_000)}))
		write.Topics[0].Partitions[0].Partition = i
		if _, err := sessionProduce(within(t), s, write); err != nil {
			t.Fatal(err)
		}
	}
	resp, err := req.RequestWith(within(t), s.Broker(n.NodeID()))
	if err != nil {
		t.Fatal(err)
	}
	received := 0
	for _, p := range resp.Topics[0].Partitions {
		received += len(p.RecordBatches)
	}
	if received < maxBytes*3/4 || received > maxBytes {
		t.Errorf("the response has %d of at most %d bytes", received, maxBytes)
	}
}
