package group

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestAllPartitionsFitIntoOneCommit: a consumer of ten thousand partitions could never
// commit them at once, and did its work again after each restart.
func TestAllPartitionsFitIntoOneCommit(t *testing.T) {
	member := strings.Repeat("m", 60) // which some clients send as metadata
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = "billing"
	for range 20 {
		rt := kmsg.NewOffsetCommitRequestTopic()
		rt.Topic = "orders-of-a-region"
		for i := range int32(1000) {
			p := kmsg.NewOffsetCommitRequestTopicPartition()
			p.Partition, p.Metadata = i, &member
			rt.Partitions = append(rt.Partitions, p)
		}
		req.Topics = append(req.Topics, rt)
	}
	if err := newCore().env.cfg.checkCommitSize(req); err != nil {
		t.Error(err)
	}
	for i := range req.Topics {
		req.Topics[i].Topic = strings.Repeat("t", 249)
	}
	req.Group = strings.Repeat("g", 1000)
	if err := newCore().env.cfg.checkCommitSize(req); err != kerr.InvalidCommitOffsetSize {
		t.Errorf("records of 28 MB: %v", err)
	}
}
