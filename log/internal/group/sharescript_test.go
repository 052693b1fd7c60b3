package group

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/coord/coordtest"
)

// shareRequest reads the requests of share groups.
func (m *machine) shareRequest(c coordtest.Command) kmsg.Request {
	switch c.Verb {
	case "share":
		return &kmsg.ShareGroupHeartbeatRequest{GroupID: c.Word(0), MemberID: c.Word(1), MemberEpoch: int32(c.Int("epoch", 0)), SubscribedTopicNames: list(c, "topics")}
	case "reset-share":
		topic, p, offset := c.Partition(c.Word(1))
		return resetRequest(c.Word(0), topic, p, number(c, offset))
	case "delete-share":
		return &kmsg.DeleteShareGroupOffsetsRequest{GroupID: c.Word(0), Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: c.Word(1)}}}
	}
	return m.consumerRequest(c)
}

func resetRequest(group, topic string, partition int32, offset int64) kmsg.Request {
	return &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: partition, StartOffset: offset}}}}}
}

func (m *machine) showShareResponse(resp any) string {
	outcome := func(code int16, message *string) string {
		return strings.TrimSpace(errorName(code) + " " + text(message))
	}
	switch resp := resp.(type) {
	case *kmsg.ShareGroupHeartbeatResponse:
		if resp.Assignment == nil {
			return outcome(resp.ErrorCode, resp.ErrorMessage)
		}
		p := partitions{}
		for _, t := range resp.Assignment.TopicPartitions {
			for _, i := range t.Partitions {
				p[topicPartition{t.TopicID, i}] = 0
			}
		}
		return fmt.Sprintf("ok epoch=%d assigned=%s", resp.MemberEpoch, m.showPartitions(p))
	case *kmsg.AlterShareGroupOffsetsResponse:
		if resp.ErrorCode != 0 {
			return outcome(resp.ErrorCode, resp.ErrorMessage)
		}
		return errorName(resp.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.DeleteShareGroupOffsetsResponse:
		if resp.ErrorCode != 0 {
			return outcome(resp.ErrorCode, resp.ErrorMessage)
		}
		return errorName(resp.Topics[0].ErrorCode)
	}
	return m.showOffsets(resp)
}

func (m *machine) showShareRecord(r coord.Record) string {
	var name string
	var value any
	switch k, _ := decodeShareKey(r.Key); k.kind {
	case shareEpochKey:
		e, _ := decodeValue(r.Value, readShareEpoch)
		name, value = "share-epoch "+k.group, e.epoch
	case shareMemberKey:
		member, _ := decodeValue(r.Value, readShareMember)
		name, value = "share-member "+k.group+" "+k.member, member.epoch
	default:
		s, _ := decodeValue(r.Value, readShareState)
		name, value = "share-state "+k.group+" "+m.showPartitions(partitions{k.partition: 0}), s.Next
	}
	if r.Value == nil {
		value = "tombstone"
	}
	return fmt.Sprint(name, " ", value)
}
