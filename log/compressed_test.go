package log

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// Change records that repeat their schema compress more than a hundredfold. A compacted
// topic refused most of them with INVALID_RECORD, and where a topic took them, they
// could neither be compacted nor found by their time.
func TestChangeRecordsThatCompressWell(t *testing.T) {
	n, addr := newNode(t, noCleaner)
	createTopic(t, addr, "changes", 1, map[string]*string{"cleanup.policy": new("compact")})
	smallSegments(t, n)
	w := dial(t, addr)
	schema := bytes.Repeat([]byte(`{"type":"string","optional":true,"field":"name"},`), 80)
	count := testseed.Size(1000, 3000)
	for round := range 3 { // the last segment is not compacted
		var b record.Builder
		for i := range count {
			b.Append(int64(1000+i), fmt.Appendf(nil, "%d", i), fmt.Appendf(nil, `{"schema":[%s{}],"round":%d}`, schema, round), nil)
		}
		h := record.Plain()
		h.Attributes |= int16(record.Zstd)
		if got := produced(ask[*kmsg.ProduceResponse](w, 9, produceRequest("changes", [16]byte{}, b.Finish(h)))); got.ErrorCode != 0 {
			t.Fatalf("refused: %+v", got)
		}
	}
	req := kmsg.NewPtrListOffsetsRequest()
	topic, part := kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
	part.Timestamp = 1500
	topic.Topic, topic.Partitions = "changes", append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	if got := ask[*kmsg.ListOffsetsResponse](w, 7, req).Topics[0].Partitions[0]; got.ErrorCode != 0 || got.Offset != 500 {
		t.Errorf("the record of that time: %+v", got)
	}
	if removed := compactAll(t, n); removed < int64(count) {
		t.Errorf("%d records were removed", removed)
	}
}
