package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/meta"
)

// ShareGroupHeartbeat (key 76) joins and leaves a share group, keeps the session alive and
// returns the member's assignment (KIP-932).
func init() {
	register(spec{
		key:     76,
		levels:  []levelRange{{level: meta.ShareLevel, min: 1, max: 1}},
		changes: []change{{1, "membership and assignments of share groups (KIP-932)"}},
		deviations: []string{
			"A member gets its partitions with its first heartbeat, and again with each new epoch. It reads at least one partition of each of its topics. Assignments are not sticky.",
			"The ids of a share group and its members have 255 bytes at most. As in Kafka, a member whose id has more than 36 cannot fetch.",
			"A share group without offsets is deleted once it has been empty for offsets.retention.minutes.",
		},
	}, shareGroupHeartbeat)
}

func shareGroupHeartbeat(ctx context.Context, c *call, req *kmsg.ShareGroupHeartbeatRequest) (kmsg.Response, error) {
	if !c.allowed(acl.Read, acl.Group, req.GroupID) {
		return group.ErrorResponse(req, kerr.GroupAuthorizationFailed), nil
	}
	for _, topic := range req.SubscribedTopicNames {
		if !c.allowed(acl.Describe, acl.Topic, topic) {
			return group.ErrorResponse(req, kerr.TopicAuthorizationFailed), nil
		}
		awaitTopic(c, false, [16]byte{}, topic)
	}
	return c.groups(ctx, req)
}
