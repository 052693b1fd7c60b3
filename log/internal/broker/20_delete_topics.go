package broker

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
)

// DeleteTopics (key 20) deletes topics. Their files, and the offsets that other nodes keep
// for them, are removed after the response.
func init() {
	register(spec{
		key:          20,
		elementBytes: 2 << 10,
		levels:       []levelRange{{level: 1, min: 1, max: 6}},
		changes: []change{
			{1, "names; throttle time"},
			{4, "flexible"},
			{5, "error messages; clients that know THROTTLING_QUOTA_EXCEEDED (KIP-599)"},
			{6, "names or ids"},
		},
		deviations: []string{"Internal topics cannot be deleted (INVALID_REQUEST), expanded (INVALID_PARTITIONS) or reconfigured (INVALID_REQUEST); Kafka allows all three."},
	}, deleteTopics)
}

func deleteTopics(ctx context.Context, c *call, req *kmsg.DeleteTopicsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.DeleteTopicsResponse)
	resp.Topics = []kmsg.DeleteTopicsResponseTopic{}
	var change meta.DeleteTopics
	refs := topicRefs(req)
	count := map[meta.TopicRef]int{}
	for _, ref := range refs {
		count[ref]++
	}
	for _, ref := range refs {
		if rt, bad := invalidTopicRef(ref, count); bad {
			if count[ref] > 0 { // report it once
				resp.Topics = append(resp.Topics, rt)
			}
			count[ref] = 0
		} else if rt, denied := denyDeletion(c, ref); denied {
			resp.Topics = append(resp.Topics, rt)
		} else if rt, twice := namedBothWays(c, ref, count); twice {
			if rt.Topic != nil { // report it once
				resp.Topics = append(resp.Topics, rt)
			}
		} else {
			change.Topics = append(change.Topics, ref)
		}
	}
	began := time.Now()
	ctx, cancel := withTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	results := withMutationQuota(c, change.Topics, req.Version >= strictDeleteTopics, false, c.deletedBy,
		func(granted []meta.TopicRef) ([]meta.TopicResult, error) {
			return c.opts.Meta.DeleteTopics(ctx, meta.DeleteTopics{Topics: granted})
		})
	c.waitApplied(ctx)
	deleteOffsets(ctx, c, results)
	for i, ref := range change.Topics {
		rt := kmsg.NewDeleteTopicsResponseTopic()
		rt.TopicID = ref.ID
		if ref.ID.IsZero() || req.Version < 6 {
			rt.Topic = &ref.Name
		}
		if rt.ErrorCode, rt.ErrorMessage = errorCode(results[i].Err); rt.ErrorCode == 0 {
			rt.Topic, rt.TopicID = &results[i].Topic.Name, results[i].Topic.ID
			logDeletion(c, results[i].Topic, began)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp, nil
}

// logDeletion warns, so that a log at its default level shows who has deleted a topic, and the --at that restores it.
func logDeletion(c *call, t *meta.Topic, began time.Time) {
	level := slog.LevelWarn
	if c.InProcess && net.ParseIP(c.Caller.Host) == nil { // the process acts for no client, and reports the deletion itself
		level = slog.LevelInfo
	}
	c.opts.Logger.Log(context.Background(), level, "deleted a topic", "topic", t.Name, "id", t.ID.String(), "at", began.UTC(),
		"principal", c.Caller.Principal, "client", c.Caller.Host)
}

// denyDeletion returns the result for a topic that the caller may not delete. Without
// DESCRIBE the caller learns neither whether a name exists nor the name of an id.
func denyDeletion(c *call, ref meta.TopicRef) (rt kmsg.DeleteTopicsResponseTopic, denied bool) {
	rt = kmsg.NewDeleteTopicsResponseTopic()
	if c.allowedSilently(acl.Delete, acl.Cluster, acl.ClusterName) {
		return rt, false
	}
	rt.ErrorCode, rt.ErrorMessage = kerr.TopicAuthorizationFailed.Code, new("not authorized to delete the topic")
	if ref.ID.IsZero() {
		rt.Topic = &ref.Name
		if !c.allowed(acl.Describe, acl.Topic, ref.Name) {
			return rt, true
		}
	}
	t, unknown := c.topic(!ref.ID.IsZero(), ref.ID, ref.Name)
	if unknown != nil { // the controller may know it, and would delete it unchecked
		rt.TopicID = ref.ID
		rt.ErrorCode = unknown.Code
		rt.ErrorMessage = new("there is no such topic")
		return rt, true
	}
	if c.allowed(acl.Delete, acl.Topic, t.Name) {
		return rt, false
	}
	rt.TopicID = ref.ID
	if c.allowedSilently(acl.Describe, acl.Topic, t.Name) {
		rt.Topic = &t.Name
	}
	return rt, true
}

// invalidTopicRef rejects a reference that has both name and id, has neither, or is a
// duplicate according to count.
func invalidTopicRef(ref meta.TopicRef, count map[meta.TopicRef]int) (rt kmsg.DeleteTopicsResponseTopic, bad bool) {
	var reason string
	switch {
	case ref.Name != "" && !ref.ID.IsZero():
		reason = "give a topic's name or its id, not both"
	case ref == meta.TopicRef{}:
		reason = "give a topic's name or its id"
	case count[ref] != 1:
		reason = "the topic is named more than once"
	default:
		return rt, false
	}
	rt = kmsg.NewDeleteTopicsResponseTopic()
	rt.TopicID = ref.ID
	rt.ErrorCode = kerr.InvalidRequest.Code
	rt.ErrorMessage = &reason
	rt.Topic = &ref.Name
	if ref.Name == "" && !ref.ID.IsZero() {
		rt.Topic = nil
	}
	return rt, true
}

// namedBothWays rejects a topic listed both by name and by id. Only the name gets a result.
func namedBothWays(c *call, ref meta.TopicRef, count map[meta.TopicRef]int) (rt kmsg.DeleteTopicsResponseTopic, twice bool) {
	t, _ := c.topic(!ref.ID.IsZero(), ref.ID, ref.Name)
	if t == nil || count[meta.TopicRef{Name: t.Name}] != 1 || count[meta.TopicRef{ID: t.ID}] != 1 {
		return rt, false
	}
	if _, denied := denyDeletion(c, meta.TopicRef{Name: t.Name}); denied {
		return rt, false
	}
	rt = kmsg.NewDeleteTopicsResponseTopic()
	if ref.ID.IsZero() {
		rt.Topic, rt.TopicID = &t.Name, t.ID
		rt.ErrorCode, rt.ErrorMessage = kerr.InvalidRequest.Code, new("the topic is named by its id as well")
	}
	return rt, true
}

// topicRefs reads the list of the request's version; in-process callers may fill both.
func topicRefs(req *kmsg.DeleteTopicsRequest) []meta.TopicRef {
	var refs []meta.TopicRef
	if req.Version < 6 {
		for _, name := range req.TopicNames {
			refs = append(refs, meta.TopicRef{Name: name})
		}
		return refs
	}
	for _, t := range req.Topics {
		ref := meta.TopicRef{ID: t.TopicID}
		if t.Topic != nil {
			ref.Name = *t.Topic
		}
		refs = append(refs, ref)
	}
	return refs
}

// deleteOffsetsTimeout bounds the wait for the group coordinator.
const deleteOffsetsTimeout = 5 * time.Second

// deleteOffsets drops this node's offsets of deleted topics before the response. Every node
// does so when its metadata changes, but offsets of feature level 1 may lack a topic id, and
// a topic that is recreated before then would inherit them.
func deleteOffsets(ctx context.Context, c *call, results []meta.TopicResult) {
	var names []string
	for _, r := range results {
		if r.Err == nil {
			names = append(names, r.Topic.Name)
		}
	}
	if len(names) == 0 {
		return
	}
	// The client's timeout is for the deletion, which has happened.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deleteOffsetsTimeout)
	defer cancel()
	if err := c.opts.Groups.DropDeletedTopics(ctx); err != nil {
		c.opts.Logger.Debug("the offsets of deleted topics will be dropped later", "topics", names, "error", err)
	}
}
