package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/meta"
)

// DeleteShareGroupOffsets (key 92) makes an empty share group forget topics.
func init() {
	register(spec{
		key:     92,
		levels:  []levelRange{{level: meta.ShareLevel, min: 0, max: 0}},
		changes: []change{{0, "the offsets in whole topics, of a share group without members (KIP-932)"}},
	}, deleteShareGroupOffsets)
}

func deleteShareGroupOffsets(ctx context.Context, c *call, req *kmsg.DeleteShareGroupOffsetsRequest) (kmsg.Response, error) {
	if !c.allowed(acl.Delete, acl.Group, req.GroupID) {
		return group.ErrorResponse(req, kerr.GroupAuthorizationFailed), nil
	}
	allowed, denied := splitAuthorized(c, acl.Read, req.Topics, func(t kmsg.DeleteShareGroupOffsetsRequestTopic) (string, bool) { return t.Topic, true })
	part := *req
	part.Topics = allowed
	r, err := c.groups(ctx, &part)
	if err != nil {
		return nil, err
	}
	resp := r.(*kmsg.DeleteShareGroupOffsetsResponse)
	for _, t := range denied {
		resp.Topics = append(resp.Topics, kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.Topic, ErrorCode: kerr.TopicAuthorizationFailed.Code})
	}
	return resp, nil
}
