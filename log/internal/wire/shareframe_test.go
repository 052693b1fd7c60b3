package wire

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestShareFramesEqualKmsgs(t *testing.T) {
	resp := &kmsg.ShareFetchResponse{
		ThrottleMillis: 1, ErrorCode: 2, ErrorMessage: new("top"), AcquisitionLockTimeoutMillis: 3,
		NodeEndpoints: []kmsg.ShareFetchResponseNodeEndpoint{{NodeID: 4, Host: "h", Port: 5, Rack: new("r")}, {}},
		Topics: []kmsg.ShareFetchResponseTopic{{}, {TopicID: [16]byte{6}, Partitions: []kmsg.ShareFetchResponseTopicPartition{
			{Partition: 7, ErrorCode: 8, ErrorMessage: new("fetch"), AcknowledgeErrorCode: 9, AcknowledgeErrorMessage: new(""), Records: []byte{}},
			{Records: []byte("small"), CurrentLeader: kmsg.ShareFetchResponseTopicPartitionCurrentLeader{LeaderID: 10, LeaderEpoch: 11}},
			{Records: make([]byte, spliceBytes), AcquiredRecords: []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{{FirstOffset: 12, LastOffset: 13, DeliveryCount: 14}}},
		}}},
	}
	for ; resp.Version <= resp.MaxVersion(); resp.Version++ {
		frame, _ := Encode(nil, 77, resp, nil)
		if len(frame) != 3 || !bytes.Equal(bytes.Join(frame, nil), appendResponse(nil, 77, resp)) {
			t.Errorf("version %d: the %d pieces differ from kmsg's frame", resp.Version, len(frame))
		}
	}
}
