package broker

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/share"
)

// ShareFetch (key 78) takes acknowledgements, and then acquires records for a member of a share
// group. It returns whole batches as stored, and the ranges of them that the member has acquired.
func init() {
	register(spec{
		key:          78,
		levels:       []levelRange{{level: meta.ShareLevel, min: 1, max: 2}},
		elementBytes: 256,
		changes: []change{
			{1, "the first stable version (KIP-932)"},
			{2, "an exact limit on records (KIP-1206); renewing locks (KIP-1222)"},
		},
		deviations: []string{
			"A node has at most 10 000 share sessions, with 200 000 partitions together, and serves 20 000 pairs of group and partition.",
			"The lock limit counts unfinished records, and holds even within a batch. Kafka counts from the first unfinished record on.",
			"The response is sent as soon as a record is acquired, whatever MinBytes says. Acquired ranges ignore BatchSize, and never include transaction markers.",
			"A record's last two attempts have a response to themselves, except its very first. A member holds one such record per partition.",
		},
	}, shareFetch)
}

// recordLimitMode is the ShareAcquireMode in which MaxRecords is exact.
const recordLimitMode = 1

func shareFetch(ctx context.Context, c *call, req *kmsg.ShareFetchRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.ShareFetchResponse)
	var refs []share.Ref
	r, err := newShareRequest(c, req.GroupID, req.MemberID)
	if err == nil {
		refs, err = beginShareFetch(r, req)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = errorCode(err)
		return resp, nil
	}
	named := len(r.parts)
	r.acknowledge(ctx, req.ShareSessionEpoch, req.IsRenewAck)
	if len(refs) > 0 && req.MaxRecords > 0 {
		newSharePoll(r, req, refs).collect(ctx)
	}

	// The session's other partitions appear only if they have news.
	others := slices.DeleteFunc(r.parts[named:], func(p *sharePart) bool { return p.err == nil && len(p.acquired) == 0 })
	for _, parts := range partsByTopic(r.parts[:named+len(others)]) {
		pt := kmsg.ShareFetchResponseTopic{TopicID: parts[0].Topic}
		for _, p := range parts {
			pt.Partitions = append(pt.Partitions, shareFetched(r, p))
		}
		resp.Topics = append(resp.Topics, pt)
	}
	for _, b := range r.hints {
		resp.NodeEndpoints = append(resp.NodeEndpoints, kmsg.ShareFetchResponseNodeEndpoint(b))
	}
	resp.AcquisitionLockTimeoutMillis = int32(r.settings.LockDuration.Milliseconds())
	return resp, nil
}

// beginShareFetch gives r its partitions and its session, and returns the partitions to fetch.
func beginShareFetch(r *shareRequest, req *kmsg.ShareFetchRequest) (refs []share.Ref, err error) {
	var add, forget []share.Ref
	for _, rt := range req.Topics {
		for _, rp := range rt.Partitions {
			p := r.part(rt.TopicID, rp.Partition)
			for _, a := range rp.AcknowledgementBatches {
				p.acks = append(p.acks, share.Ack{First: a.FirstOffset, Last: a.LastOffset, Types: a.AcknowledgeTypes})
			}
			add = append(add, p.Ref)
		}
	}
	for _, rt := range req.ForgottenTopicsData {
		for _, index := range rt.Partitions {
			forget = append(forget, share.Ref{Topic: rt.TopicID, Partition: index})
		}
	}
	switch {
	case req.IsRenewAck && req.MaxBytes|req.MinBytes|req.MaxRecords|req.MaxWaitMillis != 0:
		err = meta.Errorf(kerr.InvalidRequest, "a ShareFetch that renews locks must set MaxBytes, MinBytes, MaxRecords and MaxWaitMs to 0")
	case req.ShareAcquireMode < 0 || req.ShareAcquireMode > recordLimitMode:
		err = meta.Errorf(kerr.InvalidRequest, "unknown ShareAcquireMode %d: send 0 or 1", req.ShareAcquireMode)
	case req.ShareSessionEpoch != share.OpenEpoch:
		r.session, err = r.c.shares.Resume(r.member, req.ShareSessionEpoch)
	case slices.ContainsFunc(r.parts, func(p *sharePart) bool { return len(p.acks) > 0 }):
		err = meta.Errorf(kerr.InvalidRequest, "the request that opens a share session cannot have acknowledgements")
	default:
		r.session, err = r.c.shares.Open(r.c.Connection, r.member)
	}
	if err != nil || req.ShareSessionEpoch == share.CloseEpoch {
		return nil, err
	}
	if refs, err = r.session.Update(add, forget); err != nil {
		r.session.Close()
	}
	return refs, err
}

// shareFetched returns a partition's part of the response, and counts its records.
func shareFetched(r *shareRequest, p *sharePart) kmsg.ShareFetchResponseTopicPartition {
	pp := kmsg.ShareFetchResponseTopicPartition{Partition: p.Partition, Records: []byte{}}
	pp.ErrorCode, pp.ErrorMessage = shareErrorCode(p.err)
	pp.AcknowledgeErrorCode, pp.AcknowledgeErrorMessage = shareErrorCode(p.ackErr)
	pp.CurrentLeader = r.hint(p, cmp.Or(pp.ErrorCode, pp.AcknowledgeErrorCode))
	if len(p.acquired) > 0 {
		pp.Records = p.batches
		r.c.countFetched(p.topic, p.batches, nil)
	}
	for _, run := range p.acquired {
		pp.AcquiredRecords = append(pp.AcquiredRecords,
			kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{FirstOffset: run.First, LastOffset: run.Last, DeliveryCount: run.Deliveries})
	}
	return pp
}
