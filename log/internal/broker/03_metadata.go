package broker

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
)

// Metadata (key 3) lists brokers and partition leaders. It creates missing topics if both
// the client and the node allow it.
func init() {
	register(spec{
		key:    3,
		levels: []levelRange{{level: 1, min: 0, max: 13}},
		changes: []change{
			{0, "brokers, topics, leaders; no topics means all"},
			{1, "null topics means all, empty means none; racks, controller, internal topics"},
			{2, "cluster id"},
			{3, "throttle time"},
			{4, "the client may forbid that topics are created"},
			{5, "offline replicas"},
			{7, "leader epochs (KIP-320)"},
			{8, "authorized operations"},
			{9, "flexible"},
			{10, "topic ids"},
			{11, "no cluster operations any more (DescribeCluster has them)"},
			{12, "topics asked by id"},
			{13, "an error code for the whole response (KIP-1102)"},
		},
		deviations: []string{
			"A topic that is created by the request is answered with its leader at once; Kafka answers LEADER_NOT_AVAILABLE first.",
			"A topic is not created within five minutes after CreateTopics was refused for its name; Kafka creates it with defaults.",
			"Like the other requests that describe metadata, it shows every change acknowledged before through any node, unless the controller takes over 500 ms to confirm that. Without a controller, an unknown topic is LEADER_NOT_AVAILABLE.",
			"The controller id is that of the node asked, unless it is fenced. A leader without the client's listener is LEADER_NOT_AVAILABLE; Kafka answers LISTENER_NOT_FOUND.",
			"A node that is cut off from the controller answers Metadata and FindCoordinator only in a connection's first 2 s. Later it closes the connection, so that the client asks another node.",
		},
	}, metadata)
}

func metadata(ctx context.Context, c *call, req *kmsg.MetadataRequest) (kmsg.Response, error) {
	invalid := slices.ContainsFunc(req.Topics, func(t kmsg.MetadataRequestTopic) bool {
		return req.Version < 12 && (t.Topic == nil || t.TopicID != [16]byte{})
	})
	for _, rt := range req.Topics {
		awaitTopic(c, rt.TopicID != [16]byte{}, rt.TopicID, *cmp.Or(rt.Topic, new("")))
	}
	mayCreate := c.opts.AutoCreate && (req.Version < 4 || req.AllowAutoTopicCreation) && !invalid && !c.opts.View.CutOff()
	var failed map[string]int16
	if mayCreate {
		failed = createMissing(ctx, c, req.Topics)
	}
	im := c.image()
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	clusterID := im.ClusterID().String()
	resp.ClusterID = &clusterID
	brokers := rosterOf(c, im)
	resp.Brokers, resp.ControllerID = brokers, brokers.controller(c.opts.NodeID)
	resp.AuthorizedOperations = noOperations
	if req.Version >= 8 && req.Version <= 10 && req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = c.clusterOperations()
	}
	resp.Topics = []kmsg.MetadataResponseTopic{}
	if req.Topics == nil || req.Version == 0 && len(req.Topics) == 0 {
		for t := range im.Topics() {
			if c.allowedSilently(acl.Describe, acl.Topic, t.Name) && !c.hides(t) {
				resp.Topics = append(resp.Topics, describeTopic(t, brokers))
			}
		}
	}
	seen := map[topicRef]bool{} // a request that repeats a topic gets it once, as in Kafka
	for _, rt := range req.Topics {
		ref := topicRef{id: rt.TopicID}
		if rt.Topic != nil {
			ref.name = *rt.Topic
		}
		if !seen[ref] {
			seen[ref] = true
			mt := invalidTopic(req.Version, rt) // one invalid topic fails them all, as in Kafka
			if !invalid {
				mt = lookUpTopic(c, im, brokers, req.Version, rt, failed)
			}
			resp.Topics = append(resp.Topics, mt)
		}
	}
	if req.IncludeTopicAuthorizedOperations {
		for i := range resp.Topics {
			mt := &resp.Topics[i]
			if mt.Topic != nil && mt.ErrorCode != kerr.TopicAuthorizationFailed.Code {
				mt.AuthorizedOperations = c.authorizedOperations(acl.Topic, *mt.Topic)
			}
		}
	}
	return resp, nil
}

// topicRef is a topic as a request names it.
type topicRef struct {
	id   [16]byte
	name string
}

// createMissing auto-creates the requested topics and returns the codes of failures.
func createMissing(ctx context.Context, c *call, topics []kmsg.MetadataRequestTopic) map[string]int16 {
	var change meta.CreateTopics
	im := c.image()
	asked, failed := map[string]bool{}, map[string]int16{}
	for _, rt := range topics {
		if rt.Topic == nil || rt.TopicID != [16]byte{} || asked[*rt.Topic] || !topicname.Valid(*rt.Topic) || im.TopicByName(*rt.Topic) != nil {
			continue
		}
		if !c.allowedSilently(acl.Describe, acl.Topic, *rt.Topic) {
			continue // do not reveal whether it exists
		}
		if !mayCreate(c, *rt.Topic) {
			failed[*rt.Topic] = kerr.TopicAuthorizationFailed.Code
			continue
		}
		if len(change.Topics) == maxAutoCreated {
			break // the client retries for the rest
		}
		asked[*rt.Topic] = true
		change.Topics = append(change.Topics, meta.NewTopic{Name: *rt.Topic, Partitions: -1, ReplicationFactor: -1})
	}
	if len(change.Topics) == 0 {
		return failed
	}
	ctx, cancel := withTimeout(ctx, autoCreateMillis)
	defer cancel()
	results := withMutationQuota(c, change.Topics, true, false, c.partitionsOf, func(granted []meta.NewTopic) ([]meta.TopicResult, error) {
		return c.opts.Meta.CreateTopics(ctx, meta.CreateTopics{Topics: granted, Automatic: true})
	})
	c.waitApplied(ctx)
	for i, t := range change.Topics {
		switch code, _ := errorCode(results[i].Err); code {
		case 0, kerr.TopicAlreadyExists.Code:
		case kerr.ThrottlingQuotaExceeded.Code: // reported as unknown, so the client retries
		case kerr.RequestTimedOut.Code, kerr.NotController.Code:
			failed[t.Name] = kerr.LeaderNotAvailable.Code
		default:
			failed[t.Name] = code
		}
	}
	return failed
}

// maxAutoCreated bounds the topics that one Metadata request creates.
const maxAutoCreated = 500

// autoCreateMillis is how long a Metadata request waits for the topics it creates.
const autoCreateMillis = 10_000

// mayCreate reports whether the caller has CREATE on the cluster or on the topic.
func mayCreate(c *call, topic string) bool {
	return c.allowedSilently(acl.Create, acl.Cluster, acl.ClusterName) || c.allowed(acl.Create, acl.Topic, topic)
}

// lookUpTopic returns the metadata of one requested topic. Without DESCRIBE the caller does
// not learn whether a name exists; as in Kafka, ids are not secret.
func lookUpTopic(c *call, im *meta.Image, brokers roster, version int16, rt kmsg.MetadataRequestTopic, failed map[string]int16) kmsg.MetadataResponseTopic {
	byID := rt.TopicID != [16]byte{}
	var t *meta.Topic
	var code int16
	switch {
	case !byID && rt.Topic == nil:
		return invalidTopic(version, rt)
	case byID:
		t, code = im.Topic(rt.TopicID), kerr.UnknownTopicID.Code
		if t != nil && !c.allowed(acl.Describe, acl.Topic, t.Name) {
			t, code = nil, kerr.TopicAuthorizationFailed.Code
		}
	case !c.allowed(acl.Describe, acl.Topic, *rt.Topic):
		code = kerr.TopicAuthorizationFailed.Code
	case failed[*rt.Topic] != 0:
		code = failed[*rt.Topic]
	case !topicname.Valid(*rt.Topic):
		code = kerr.InvalidTopicException.Code
	default:
		t, code = im.TopicByName(*rt.Topic), kerr.UnknownTopicOrPartition.Code
	}
	if t != nil && !c.hides(t) {
		return describeTopic(t, brokers)
	}
	if unknown := code == kerr.UnknownTopicID.Code || code == kerr.UnknownTopicOrPartition.Code; unknown && !refreshForUnknown(c) {
		code = kerr.LeaderNotAvailable.Code // it may well exist
	}
	mt := invalidTopic(version, rt)
	mt.ErrorCode = code
	return mt
}

// invalidTopic returns INVALID_REQUEST for a topic that the request does not identify.
func invalidTopic(version int16, rt kmsg.MetadataRequestTopic) kmsg.MetadataResponseTopic {
	mt := kmsg.NewMetadataResponseTopic()
	mt.ErrorCode = kerr.InvalidRequest.Code
	mt.Topic = rt.Topic
	mt.TopicID = rt.TopicID
	if mt.Topic == nil && version < 12 {
		mt.Topic = new("")
	}
	mt.Partitions = []kmsg.MetadataResponseTopicPartition{}
	return mt
}

func describeTopic(t *meta.Topic, brokers roster) kmsg.MetadataResponseTopic {
	mt := kmsg.NewMetadataResponseTopic()
	mt.Topic = &t.Name
	mt.TopicID = t.ID
	mt.IsInternal = t.Internal
	mt.Partitions = make([]kmsg.MetadataResponseTopicPartition, 0, len(t.Partitions))
	for _, p := range t.Partitions {
		mp := kmsg.NewMetadataResponseTopicPartition()
		mp.Partition, mp.LeaderEpoch = p.Index, p.LeaderEpoch
		mp.Leader, mp.ErrorCode = brokers.leader(p)
		mp.Replicas = p.Nodes()
		mp.ISR = append([]int32{}, p.ISR...)
		mp.OfflineReplicas = brokers.offline(p)
		mt.Partitions = append(mt.Partitions, mp)
	}
	return mt
}
