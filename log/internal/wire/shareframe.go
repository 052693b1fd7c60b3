package wire

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareResponse encodes a ShareFetch response, whose records also stay in place.
func (e *fetchFrame) shareResponse(correlation int32, f *kmsg.ShareFetchResponse) {
	e.i32(0) // the length
	e.i32(correlation)
	e.noTags()
	e.i32(f.ThrottleMillis)
	e.i16(f.ErrorCode)
	e.text(f.ErrorMessage)
	if f.Version >= 1 {
		e.i32(f.AcquisitionLockTimeoutMillis)
	}
	e.length(len(f.Topics), false)
	for _, t := range f.Topics {
		e.b = append(e.b, t.TopicID[:]...)
		e.length(len(t.Partitions), false)
		for i := range t.Partitions {
			e.sharePartition(&t.Partitions[i])
		}
		e.noTags()
	}
	e.length(len(f.NodeEndpoints), false)
	for _, n := range f.NodeEndpoints {
		e.i32(n.NodeID)
		e.text(&n.Host)
		e.i32(n.Port)
		e.text(n.Rack)
		e.noTags()
	}
	e.noTags()
	binary.BigEndian.PutUint32(e.b, uint32(len(e.b)+e.size-4))
}

func (e *fetchFrame) sharePartition(p *kmsg.ShareFetchResponseTopicPartition) {
	e.i32(p.Partition)
	e.i16(p.ErrorCode)
	e.text(p.ErrorMessage)
	e.i16(p.AcknowledgeErrorCode)
	e.text(p.AcknowledgeErrorMessage)
	e.i32(p.CurrentLeader.LeaderID)
	e.i32(p.CurrentLeader.LeaderEpoch)
	e.noTags()
	e.records(p.Records)
	e.length(len(p.AcquiredRecords), false)
	for _, r := range p.AcquiredRecords {
		e.i64(r.FirstOffset)
		e.i64(r.LastOffset)
		e.i16(r.DeliveryCount)
		e.noTags()
	}
	e.noTags()
}

// text encodes a nullable string of a flexible version.
func (e *fetchFrame) text(s *string) {
	if s == nil {
		e.length(0, true)
		return
	}
	e.length(len(*s), false)
	e.b = append(e.b, *s...)
}
