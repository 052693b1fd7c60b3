package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/group"
)

// OffsetCommit (key 8) stores a group's offsets.
func init() {
	register(spec{
		key:    8,
		levels: []levelRange{{level: 1, min: 2, max: 10}},
		changes: []change{
			{2, "offsets with a retention time, which is ignored"},
			{3, "throttle time"},
			{5, "no retention time: offsets expire when the group is empty (KIP-211)"},
			{6, "leader epoch of the committed offset (KIP-320)"},
			{7, "static members (KIP-345)"},
			{8, "flexible"},
			{9, "members of the consumer protocol, with their epoch (KIP-848)"},
			{10, "topic ids instead of names"},
		},
		deviations: []string{"From feature level 2 on, a commit with its own retention time is stored as value version 4, with the topic id and the expiry time in tagged field 10000. Kafka writes version 1, without the id."},
	}, offsetCommit)
}

func offsetCommit(ctx context.Context, c *call, req *kmsg.OffsetCommitRequest) (kmsg.Response, error) {
	if !c.allowed(acl.Read, acl.Group, req.Group) {
		return group.ErrorResponse(req, kerr.GroupAuthorizationFailed), nil
	}
	for _, t := range req.Topics {
		awaitTopic(c, req.Version >= 10, t.TopicID, t.Topic)
	}
	allowed, denied := splitAuthorized(c, acl.Read, req.Topics, func(t kmsg.OffsetCommitRequestTopic) (string, bool) {
		return c.topicName(req.Version >= 10, t.TopicID, t.Topic)
	})
	if len(denied) == 0 {
		return c.groups(ctx, req)
	}
	part := *req
	part.Topics = denied
	failed := group.ErrorResponse(&part, kerr.TopicAuthorizationFailed).(*kmsg.OffsetCommitResponse)
	if len(allowed) == 0 {
		return failed, nil
	}
	part.Topics = allowed
	resp, err := c.groups(ctx, &part)
	if err == nil {
		answer := resp.(*kmsg.OffsetCommitResponse)
		answer.Topics = append(answer.Topics, failed.Topics...)
	}
	return resp, err
}
