package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
)

// OffsetForLeaderEpoch (key 23) returns the end offset of a leader epoch, by which clients
// detect truncation (KIP-320).
func init() {
	register(spec{
		key:    23,
		levels: []levelRange{{level: 1, min: 2, max: 4}},
		changes: []change{
			{2, "the client's current leader epoch; throttle time"},
			{3, "replica id"},
			{4, "flexible"},
		},
	}, offsetForLeaderEpoch)
}

func offsetForLeaderEpoch(_ context.Context, c *call, req *kmsg.OffsetForLeaderEpochRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	resp.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{}
	// Brokers may ask about every topic; consumers about those that they may describe.
	find := c.topic
	if !c.allowedSilently(acl.ClusterAction, acl.Cluster, acl.ClusterName) {
		find = func(byID bool, id [16]byte, name string) (*meta.Topic, *kerr.Error) {
			return c.authorizedTopic(acl.Describe, byID, id, name)
		}
	}
	for _, rt := range req.Topics {
		pt := kmsg.NewOffsetForLeaderEpochResponseTopic()
		pt.Topic = rt.Topic
		pt.Partitions = []kmsg.OffsetForLeaderEpochResponseTopicPartition{}
		t, unknown := find(false, [16]byte{}, rt.Topic)
		for _, rp := range rt.Partitions {
			pp := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			pp.Partition = rp.Partition
			pp.LeaderEpoch = noEpoch
			pp.EndOffset = offsetUnknown
			var err error = unknown
			if unknown == nil {
				err = epochEnd(c, t, rp, &pp)
			}
			pp.ErrorCode, _ = errorCode(err)
			pt.Partitions = append(pt.Partitions, pp)
		}
		resp.Topics = append(resp.Topics, pt)
	}
	return resp, nil
}

func epochEnd(c *call, t *meta.Topic, rp kmsg.OffsetForLeaderEpochRequestTopicPartition,
	pp *kmsg.OffsetForLeaderEpochResponseTopicPartition,
) error {
	if c.hides(t) {
		return kerr.NotLeaderForPartition
	}
	p, err := c.leader(t, rp.Partition, rp.CurrentLeaderEpoch)
	if err != nil {
		return err
	}
	if found, end := p.ConsumerEpochEnd(rp.LeaderEpoch); found >= 0 && end >= 0 {
		pp.LeaderEpoch, pp.EndOffset = found, end
	}
	return nil
}
