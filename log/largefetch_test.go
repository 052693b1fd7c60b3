package log

import (
	"bytes"
	"encoding/binary"
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testseed"
	"github.com/millrace/millrace/log/record"
)

// TestLargeBatchesTakeLittleMemory: a Fetch gets at least one batch, however large, and
// that was not counted: 40 clients that asked for a batch of 100 MB took 3.9 GB. Here
// clients ask for a batch that is larger than they or the node have room for, and read
// no more than its length; meanwhile others get it whole.
func TestLargeBatchesTakeLittleMemory(t *testing.T) {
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
