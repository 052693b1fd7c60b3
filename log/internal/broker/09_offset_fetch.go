package broker

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/route"
)

// OffsetFetch (key 9) returns committed offsets. An unknown group gets -1 and no error.
func init() {
	register(spec{
		key:    9,
		levels: []levelRange{{level: 1, min: 1, max: 10}},
		changes: []change{
			{1, "offsets from the internal topic"},
			{2, "null topics means all; an error code for the group"},
			{3, "throttle time"},
			{5, "leader epoch of the committed offset (KIP-320)"},
			{6, "flexible"},
			{7, "require_stable: no offset that an open transaction may replace (KIP-447)"},
			{8, "many groups at once (KIP-709)"},
			{9, "member id and epoch in groups of the consumer protocol (KIP-848)"},
			{10, "topic ids instead of names"},
		},
		deviations: []string{
			"The coordinator first confirms with the controller that it has not been replaced, so it never returns an older offset. Kafka answers from memory.",
			"Any node answers: it asks the coordinator, and waits up to 9 s while there is none or no controller. Then the group gets its error, and from version 7 each requested partition gets UNSTABLE_OFFSET_COMMIT, for which librdkafka asks again. Kafka returns only NOT_COORDINATOR or COORDINATOR_NOT_AVAILABLE, at once, after which librdkafka does not.",
		},
	}, offsetFetch)
}

func offsetFetch(ctx context.Context, c *call, req *kmsg.OffsetFetchRequest) (kmsg.Response, error) {
	if req.Version < 8 {
		return fetchOffsets(ctx, c, req, req.Group)
	}
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	resp.Groups = []kmsg.OffsetFetchResponseGroup{}
	for _, g := range req.Groups {
		one := *req
		one.Groups = []kmsg.OffsetFetchRequestGroup{g}
		r, err := fetchOffsets(ctx, c, &one, g.Group)
		if err != nil {
			return nil, err
		}
		resp.Groups = append(resp.Groups, r.(*kmsg.OffsetFetchResponse).Groups...)
	}
	return resp, nil
}

// fetchOffsets returns one group's offsets. Unauthorized topics get an error if the request
// names them, and are omitted if it asks for all topics.
func fetchOffsets(ctx context.Context, c *call, req *kmsg.OffsetFetchRequest, id string) (kmsg.Response, error) {
	if !c.allowed(acl.Describe, acl.Group, id) {
		return group.ErrorResponse(req, kerr.GroupAuthorizationFailed), nil
	}
	if c.opts.Authorizer == nil {
		return askCoordinator(ctx, c, req)
	}
	if req.Version < 8 {
		return fetchOffsetsV1(ctx, c, req)
	}
	return fetchOffsetsV8(ctx, c, req)
}

// askCoordinator returns the answer to a request for one group. An in-process client finds the
// coordinator by itself.
func askCoordinator(ctx context.Context, c *call, req *kmsg.OffsetFetchRequest) (resp kmsg.Response, err error) {
	if c.InProcess || c.opts.FetchOffsets == nil {
		return c.groups(ctx, req)
	}
	if c.holdsSince.IsZero() {
		c.holdsSince = time.Now()
	}
	q := route.OffsetQuery{Caller: c.Caller, Group: req.Group, Request: req, Began: c.holdsSince,
		Local: func(ctx context.Context) (kmsg.Response, error) { return c.opts.Groups.Handle(ctx, c.sender(), req) }}
	if req.Version >= 8 {
		q.Group = req.Groups[0].Group
	}
	c.uncharged(func() { resp, err = c.opts.FetchOffsets(ctx, q) })
	return resp, err
}

// fetchOffsetsV1 handles versions 1 to 7.
func fetchOffsetsV1(ctx context.Context, c *call, req *kmsg.OffsetFetchRequest) (kmsg.Response, error) {
	allowed, denied := splitAuthorized(c, acl.Describe, req.Topics, func(t kmsg.OffsetFetchRequestTopic) (string, bool) { return t.Topic, true })
	part := *req
	part.Topics = allowed
	if req.Topics != nil && allowed == nil {
		part.Topics = []kmsg.OffsetFetchRequestTopic{} // null means all topics
	}
	r, err := askCoordinator(ctx, c, &part)
	if err != nil {
		return nil, err
	}
	resp := r.(*kmsg.OffsetFetchResponse)
	resp.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.OffsetFetchResponseTopic) bool {
		return !c.allowedSilently(acl.Describe, acl.Topic, t.Topic)
	})
	if resp.ErrorCode != 0 {
		return resp, nil
	}
	for _, t := range denied {
		rt := kmsg.NewOffsetFetchResponseTopic()
		rt.Topic, rt.Partitions = t.Topic, []kmsg.OffsetFetchResponseTopicPartition{}
		for _, p := range t.Partitions {
			rp := kmsg.NewOffsetFetchResponseTopicPartition()
			rp.Partition = p
			rp.Offset = offsetUnknown
			rp.LeaderEpoch = noEpoch
			rp.Metadata = new("")
			rp.ErrorCode = kerr.TopicAuthorizationFailed.Code
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp, nil
}

// fetchOffsetsV8 handles versions 8 and later, for a request with one group.
func fetchOffsetsV8(ctx context.Context, c *call, req *kmsg.OffsetFetchRequest) (kmsg.Response, error) {
	byID := req.Version >= 10
	g := req.Groups[0]
	all := g.Topics == nil
	for _, t := range g.Topics {
		awaitTopic(c, byID, t.TopicID, t.Topic)
	}
	allowed, denied := splitAuthorized(c, acl.Describe, g.Topics, func(t kmsg.OffsetFetchRequestGroupTopic) (string, bool) {
		return c.topicName(byID, t.TopicID, t.Topic)
	})
	g.Topics = allowed
	if !all && allowed == nil {
		g.Topics = []kmsg.OffsetFetchRequestGroupTopic{} // null means all topics
	}
	part := *req
	part.Groups = []kmsg.OffsetFetchRequestGroup{g}
	r, err := askCoordinator(ctx, c, &part)
	if err != nil {
		return nil, err
	}
	resp := &r.(*kmsg.OffsetFetchResponse).Groups[0]
	if all {
		resp.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.OffsetFetchResponseGroupTopic) bool {
			name, known := c.topicName(byID, t.TopicID, t.Topic)
			return known && !c.allowedSilently(acl.Describe, acl.Topic, name)
		})
	}
	if resp.ErrorCode != 0 {
		return r, nil
	}
	for _, t := range denied {
		rt := kmsg.NewOffsetFetchResponseGroupTopic()
		rt.Topic = t.Topic
		rt.TopicID = t.TopicID
		rt.Partitions = []kmsg.OffsetFetchResponseGroupTopicPartition{}
		for _, p := range t.Partitions {
			rp := kmsg.NewOffsetFetchResponseGroupTopicPartition()
			rp.Partition = p
			rp.Offset = offsetUnknown
			rp.LeaderEpoch = noEpoch
			rp.Metadata = new("")
			rp.ErrorCode = kerr.TopicAuthorizationFailed.Code
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return r, nil
}
