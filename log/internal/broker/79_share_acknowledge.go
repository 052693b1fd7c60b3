package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/share"
)

// ShareAcknowledge (key 79) accepts, releases or rejects acquired records, or renews their locks.
func init() {
	register(spec{
		key:    79,
		levels: []levelRange{{level: meta.ShareLevel, min: 1, max: 2}},
		changes: []change{
			{1, "the first stable version (KIP-932)"},
			{2, "renewing locks (KIP-1222)"},
		},
		deviations: []string{
			"Acknowledging a finished record fails with INVALID_RECORD_STATE, except as a gap. Kafka ignores those below the group's start offset.",
			"If the group's coordinator does not commit acknowledgements within 5 s, they fail with REQUEST_TIMED_OUT, but may still take effect.",
		},
	}, shareAcknowledge)
}

func shareAcknowledge(ctx context.Context, c *call, req *kmsg.ShareAcknowledgeRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.ShareAcknowledgeResponse)
	r, err := newShareRequest(c, req.GroupID, req.MemberID)
	if err == nil {
		r.session, err = c.shares.Resume(r.member, req.ShareSessionEpoch)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = errorCode(err)
		return resp, nil
	}
	for _, rt := range req.Topics {
		for _, rp := range rt.Partitions {
			p := r.part(rt.TopicID, rp.Partition)
			for _, a := range rp.AcknowledgementBatches {
				p.acks = append(p.acks, share.Ack{First: a.FirstOffset, Last: a.LastOffset, Types: a.AcknowledgeTypes})
			}
		}
	}
	r.acknowledge(ctx, req.ShareSessionEpoch, req.IsRenewAck)

	resp.AcquisitionLockTimeoutMillis = int32(r.settings.LockDuration.Milliseconds())
	for _, parts := range partsByTopic(r.parts) {
		pt := kmsg.ShareAcknowledgeResponseTopic{TopicID: parts[0].Topic}
		for _, p := range parts {
			pp := kmsg.ShareAcknowledgeResponseTopicPartition{Partition: p.Partition}
			pp.ErrorCode, pp.ErrorMessage = shareErrorCode(p.ackErr)
			pp.CurrentLeader = kmsg.ShareAcknowledgeResponseTopicPartitionCurrentLeader(r.hint(p, pp.ErrorCode))
			pt.Partitions = append(pt.Partitions, pp)
		}
		resp.Topics = append(resp.Topics, pt)
	}
	for _, b := range r.hints {
		resp.NodeEndpoints = append(resp.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint(b))
	}
	return resp, nil
}
