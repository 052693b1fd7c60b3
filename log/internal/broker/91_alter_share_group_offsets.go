package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/meta"
)

// AlterShareGroupOffsets (key 91) moves an empty share group to other offsets. It creates the
// group if necessary.
func init() {
	register(spec{
		key:     91,
		levels:  []levelRange{{level: meta.ShareLevel, min: 0, max: 0}},
		changes: []change{{0, "start offsets of a share group without members (KIP-932)"}},
	}, alterShareGroupOffsets)
}

func alterShareGroupOffsets(ctx context.Context, c *call, req *kmsg.AlterShareGroupOffsetsRequest) (kmsg.Response, error) {
	if !c.allowed(acl.Read, acl.Group, req.GroupID) {
		return group.ErrorResponse(req, kerr.GroupAuthorizationFailed), nil
	}
	refresh(ctx, c, unknownWait) // a partition may just have been created through another node
	allowed, denied := splitAuthorized(c, acl.Read, req.Topics, func(t kmsg.AlterShareGroupOffsetsRequestTopic) (string, bool) { return t.Topic, true })
	part := *req
	part.Topics = allowed
	r, err := c.groups(ctx, &part)
	if err != nil {
		return nil, err
	}
	resp := r.(*kmsg.AlterShareGroupOffsetsResponse)
	for _, t := range denied {
		rt := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			rt.Partitions = append(rt.Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition, ErrorCode: kerr.TopicAuthorizationFailed.Code})
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp, nil
}
