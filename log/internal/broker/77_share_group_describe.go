package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/meta"
)

// ShareGroupDescribe (key 77) returns a share group's members and assignments (KIP-932).
func init() {
	register(spec{
		key:          77,
		levels:       []levelRange{{level: meta.ShareLevel, min: 1, max: 1}},
		elementBytes: 4 << 10,
		changes:      []change{{1, "state, epochs, members and assignments (KIP-932)"}},
		deviations:   []string{"A member is shown with the partitions that its next heartbeat will get."},
	}, shareGroupDescribe)
}

func shareGroupDescribe(ctx context.Context, c *call, req *kmsg.ShareGroupDescribeRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	readsHidden := func(m kmsg.ShareGroupDescribeResponseGroupMember) bool {
		return slices.ContainsFunc(m.SubscribedTopicNames, func(topic string) bool { return !c.allowedSilently(acl.Describe, acl.Topic, topic) })
	}
	for _, id := range req.GroupIDs {
		one := *req
		one.GroupIDs = []string{id}
		r, err := c.groupsFor(ctx, acl.Describe, id, &one)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(r.(*kmsg.ShareGroupDescribeResponse).Groups[0].Members, readsHidden) {
			r = group.ErrorResponse(&one, kerr.TopicAuthorizationFailed)
		}
		g := r.(*kmsg.ShareGroupDescribeResponse).Groups[0]
		if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = c.authorizedOperations(acl.Group, id)
		}
		resp.Groups = append(resp.Groups, g)
	}
	return resp, nil
}
