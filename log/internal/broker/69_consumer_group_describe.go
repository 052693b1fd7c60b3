package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
)

// ConsumerGroupDescribe (key 69) returns epochs, members and assignments (KIP-848).
func init() {
	register(spec{
		key:          69,
		levels:       []levelRange{{level: 1, min: 0, max: 1}},
		elementBytes: 4 << 10,
		changes: []change{
			{0, "state, epochs, members, current and target assignments (KIP-848)"},
			{1, "which protocol a member speaks (KIP-1099)"},
		},
	}, consumerGroupDescribe)
}

func consumerGroupDescribe(ctx context.Context, c *call, req *kmsg.ConsumerGroupDescribeRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	resp.Groups = []kmsg.ConsumerGroupDescribeResponseGroup{}
	for _, id := range req.Groups {
		one := *req
		one.Groups = []string{id}
		r, err := c.groupsFor(ctx, acl.Describe, id, &one)
		if err != nil {
			return nil, err
		}
		g := r.(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
		if g.ErrorCode == 0 && !mayDescribeAssigned(c, g.Members) {
			g = hiddenConsumers(id)
		}
		if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = c.authorizedOperations(acl.Group, id)
		}
		resp.Groups = append(resp.Groups, g)
	}
	return resp, nil
}

// mayDescribeAssigned reports whether the caller may describe all the members' topics.
func mayDescribeAssigned(c *call, members []kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
	seen := map[string]bool{}
	sees := func(topic string) bool {
		if !seen[topic] {
			seen[topic] = c.allowedSilently(acl.Describe, acl.Topic, topic)
		}
		return seen[topic]
	}
	for _, m := range members {
		for _, topic := range m.SubscribedTopics {
			if !sees(topic) {
				return false
			}
		}
		for _, a := range []kmsg.Assignment{m.Assignment, m.TargetAssignment} {
			for _, t := range a.TopicPartitions {
				if !sees(t.Topic) {
					return false
				}
			}
		}
	}
	return true
}

// hiddenConsumers hides a whole group because of an unauthorized topic, as Kafka does.
func hiddenConsumers(id string) kmsg.ConsumerGroupDescribeResponseGroup {
	g := kmsg.NewConsumerGroupDescribeResponseGroup()
	g.Group, g.ErrorCode = id, kerr.TopicAuthorizationFailed.Code
	g.ErrorMessage = new("The group has described topic(s) that the client is not authorized to describe.")
	g.Members = []kmsg.ConsumerGroupDescribeResponseGroupMember{}
	return g
}
